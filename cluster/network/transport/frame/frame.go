// Package frame is what nodes send each other, as bytes: the messages that wait for a peer are made into frames, and
// frames into messages again.
//
// Here live the queue of a peer with its bounds ([Queue]), the writing of a frame ([Outgoing]) and the reading of a link's
// frames ([Decoder]). A frame is a granary.peer.v1.LinkRequest; it is written and read by hand, because the entries of
// Raft are the bulk of it and are copied as seldom as can be. Here never live goroutines, clocks or connections, and
// nothing that knows what an entry, a request or an answer means.
//
// Invariant: what one queue was given in one class comes out of one decoder in the same order, each message whole and
// once, however it was cut into frames; and no bytes of a peer make a decoder panic or hold more than its limits.
// A fragmented message keeps its order only among the appends of its shard.
package frame

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Sizes of a frame. Raft's messages go first, and a frame has no more than shareBytes of anything else. Between a queue and
// the wire there are about four frames, so Raft waits behind some 256 KiB.
const (
	shareBytes  = 64 << 10 // of inputs, requests and answers together
	raftBytes   = 1 << 20  // of Raft, or one message that is larger
	sendItems   = 1 << 14  // messages and entries in a frame, or one message with more entries
	maxItems    = 1 << 18  // messages and entries in a frame that is read: two bytes can ask for hundreds
	byReference = 4 << 10  // data of this size and more is not copied into the frame
)

// RaftMessage is a message between replicas of a shard.
type RaftMessage struct {
	// Shard, or the id of the meta group.
	Shard uint64
	// M has neither a snapshot nor responses. Nobody changes it or its entries any more.
	M *raftpb.Message
}

// Input is what one shard has for another.
type Input struct {
	// Shard that it is for.
	Shard uint64
	// Kind says what the data is.
	Kind uint32
	// Data is opaque here.
	Data []byte
}

// Call is a request, or the answer to one.
type Call struct {
	// ID of the request, chosen by who asks.
	ID uint64
	// Data is opaque here.
	Data []byte
}

// Frame is the messages of a frame that was read, without those that are not whole yet. They may point into the frame's
// bytes, which are theirs.
type Frame struct {
	// Hello is the hello as it came; nil if there was none.
	Hello []byte
	// Raft, Inputs, Requests and Answers, each in order.
	Raft     []RaftMessage
	Inputs   []Input
	Requests []Call
	Answers  []Call
}

// Numbers of the fields of a LinkRequest.
const (
	fieldHello     = 1
	fieldRaft      = 2
	fieldInputs    = 3
	fieldRequests  = 4
	fieldAnswers   = 5
	fieldFragments = 6
)

// Decoder reads the frames of one link. The zero value is not ready; see [NewDecoder].
type Decoder struct {
	maxMessage int
	partial    [classes]partial
	lanes      map[laneKey]partial
	fragmented int // final size of the messages in lanes
}

// partial is a message of which the first parts have come.
type partial struct {
	a, b uint64
	data []byte
	more uint64 // bytes that are missing
}

// NewDecoder returns a decoder that takes inputs, requests and answers of up to maxMessage bytes.
func NewDecoder(maxMessage int) *Decoder {
	return &Decoder{maxMessage: maxMessage, lanes: map[laneKey]partial{}}
}

// Decode reads the next frame. The bytes belong to the messages from now on. After an error the link is of no more use.
func (d *Decoder) Decode(data []byte) (*Frame, error) {
	f := &Frame{}
	count, raft, err := survey(data)
	if err != nil {
		return nil, err
	}
	f.Raft, f.Inputs = slices.Grow(f.Raft, count[fieldRaft]), slices.Grow(f.Inputs, count[fieldInputs])
	f.Requests, f.Answers = slices.Grow(f.Requests, count[fieldRequests]), slices.Grow(f.Answers, count[fieldAnswers])
	// Entries stay in memory for as long as Raft may send them again. They may keep a frame that is mostly theirs, but not
	// one that is mostly something else.
	own := raft*2 >= len(data)
	items := 0
	for rest := data; len(rest) > 0; {
		number, typ, value, n := field(rest)
		rest = rest[n:]
		if typ != protowire.BytesType {
			continue // survey has refused it where it matters
		}
		if number <= fieldFragments {
			if items++; items > maxItems {
				return nil, errItems
			}
		}
		var err error
		switch number {
		case fieldHello:
			f.Hello = value
		case fieldRaft:
			var m RaftMessage
			if m, err = decodeRaft(value, own, &items); err == nil {
				f.Raft = append(f.Raft, m)
			} else if errors.Is(err, errLater) { // Raft does without any of its messages
				err = nil
			}
		case fieldFragments:
			err = d.fragment(f, value, &items)
		case fieldInputs:
			var part partial
			var whole bool
			if part, whole, err = d.part(Inputs, value); err == nil && whole {
				f.Inputs = append(f.Inputs, Input{Shard: part.a, Kind: uint32(part.b), Data: part.data})
			}
		case fieldRequests:
			var part partial
			var whole bool
			if part, whole, err = d.part(Requests, value); err == nil && whole {
				f.Requests = append(f.Requests, Call{ID: part.a, Data: part.data})
			}
		case fieldAnswers:
			var part partial
			var whole bool
			if part, whole, err = d.part(Answers, value); err == nil && whole {
				f.Answers = append(f.Answers, Call{ID: part.a, Data: part.data})
			}
		}
		if err != nil {
			return nil, fmt.Errorf("frame: field %d: %w", number, err)
		}
	}
	return f, nil
}

var (
	errItems    = fmt.Errorf("frame: more than %d messages and entries", maxItems)
	errWireType = errors.New("wrong wire type")
)

// survey checks the outermost level of a frame, and returns how often each field is there and how many bytes are Raft's.
func survey(data []byte) (count [fieldFragments + 1]int, raft int, err error) {
	for len(data) > 0 {
		number, typ, value, n := field(data)
		if n < 0 {
			return count, 0, fmt.Errorf("frame: %w", protowire.ParseError(n))
		}
		data = data[n:]
		if number > fieldFragments {
			continue
		}
		if typ != protowire.BytesType {
			return count, 0, fmt.Errorf("frame: field %d: %w", number, errWireType)
		}
		if count[number]++; count[number] > maxItems {
			return count, 0, errItems
		}
		if number == fieldRaft {
			raft += len(value)
		}
	}
	return count, raft, nil
}

// field takes a field off the front: the content of a length-delimited one. n is negative if there is none.
func field(data []byte) (number protowire.Number, typ protowire.Type, value []byte, n int) {
	number, typ, n = protowire.ConsumeTag(data)
	if n < 0 {
		return 0, 0, nil, n
	}
	var m int
	if typ == protowire.BytesType {
		value, m = protowire.ConsumeBytes(data[n:])
	} else {
		m = protowire.ConsumeFieldValue(number, typ, data[n:])
	}
	if m < 0 {
		return 0, 0, nil, m
	}
	return number, typ, value, n + m
}

// part reads an Input, Request or Answer, and returns the message that it completes.
func (d *Decoder) part(class Class, data []byte) (partial, bool, error) {
	p, err := decodePart(class, data)
	if err != nil {
		return p, false, err
	}
	return d.partial[class].join(p, d.maxMessage)
}

func decodePart(class Class, data []byte) (partial, error) {
	var p partial
	fieldData, fieldMore := protowire.Number(2), protowire.Number(3)
	if class == Inputs {
		fieldData, fieldMore = 3, 4
	}
	for len(data) > 0 {
		number, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return p, protowire.ParseError(n)
		}
		data = data[n:]
		var to *uint64
		switch number {
		case fieldData:
			if typ != protowire.BytesType {
				return p, errWireType
			}
			p.data, n = protowire.ConsumeBytes(data)
		case 1:
			to = &p.a
		case fieldMore:
			to = &p.more
		case 2: // of an input
			to = &p.b
		default:
			n = protowire.ConsumeFieldValue(number, typ, data)
		}
		if to != nil {
			if typ != protowire.VarintType {
				return p, errWireType
			}
			*to, n = protowire.ConsumeVarint(data)
		}
		if n < 0 {
			return p, protowire.ParseError(n)
		}
		data = data[n:]
	}
	return p, nil
}

// join adds a part to what has come of its message.
func (begun *partial) join(p partial, limit int) (partial, bool, error) {
	if begun.more == 0 { // nothing has
		if uint64(len(p.data)) > uint64(limit) || p.more > uint64(limit-len(p.data)) {
			return p, false, fmt.Errorf("message exceeds %d bytes", limit)
		}
		if p.more == 0 {
			return p, true, nil
		}
		if len(p.data) == 0 {
			return p, false, errors.New("empty message part")
		}
		// The room is made as the parts come: a number alone must not take memory.
		*begun = partial{a: p.a, b: p.b, data: append([]byte(nil), p.data...), more: p.more}
		return p, false, nil
	}
	if p.a != begun.a || p.b != begun.b || len(p.data) == 0 || uint64(len(p.data))+p.more != begun.more {
		return p, false, errors.New("message part does not continue the previous one")
	}
	if n := uint64(len(begun.data) + len(p.data)); n > uint64(cap(begun.data)) {
		// Grow in few steps: append would copy a large message five times over.
		size := n + p.more
		for size > 16*n {
			size /= 16
		}
		begun.data = append(make([]byte, 0, size), begun.data...)
	}
	begun.data = append(begun.data, p.data...)
	if begun.more = p.more; begun.more > 0 {
		return p, false, nil
	}
	whole := *begun
	*begun = partial{}
	return whole, true, nil
}
