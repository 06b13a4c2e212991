package frame

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Large messages travel as fragments, interleaved with all other traffic, so that heartbeats and other shards do not
// wait for them. A fragment has the wire format of an Input whose kind is the class of the message.

// MaxFragmented is the size limit of a fragmented message, and of all that are in transit on one link together.
const MaxFragmented = 1 << 30

// fragmentBytes is the amount of fragment data in one frame.
const fragmentBytes = 256 << 10

// laneKey identifies a sequence of fragments: the appends of a shard, or one answer.
type laneKey struct {
	id    uint64
	class Class
}

// lane holds the unsent bytes of such a sequence.
type lane struct {
	key    laneKey
	pieces []piece
	sent   int // bytes of the first message
}

// SetFragmenting sets whether the peer can reassemble fragments. The queue must be empty.
func (q *Queue) SetFragmenting(on bool) { q.fragmenting = on }

// CanFragment reports whether a message of this size can be sent as fragments.
func (q *Queue) CanFragment(size int) bool { return q.fragmenting && size <= MaxFragmented }

// LargeAnswer adds an answer as fragments and reports whether there was room. Later answers may overtake it.
func (q *Queue) LargeAnswer(c Call) bool {
	// Half of the room is left to Raft, so that reads cannot block replication.
	if !q.fragmenting || q.fragmented+len(c.Data) > MaxFragmented/2 {
		return false
	}
	q.fragmented += len(c.Data)
	q.addToLane(laneKey{c.ID, Answers}, len(c.Data), []Piece{{Data: c.Data}})
	return true
}

// addRaft adds a Raft message. A large one too passes through the ordinary queue so as not to overtake earlier appends.
func (q *Queue) addRaft(m RaftMessage, size int) bool {
	if !q.isLarge(size) {
		return q.add(Raft, item{a: m.Shard, m: m.M, size: size, cost: size + overhead})
	}
	if q.fragmented+size > MaxFragmented || !q.add(Raft, item{a: m.Shard, m: m.M, size: size, cost: overhead}) {
		return false
	}
	q.fragmented += size
	return true
}

func (q *Queue) isLarge(size int) bool {
	return size > min(raftBytes, q.maxRaft) && q.CanFragment(size)
}

// divert moves a Raft message to its shard's lane if it is large, or an append that follows a large one. The follower
// would reject an append that arrived early, and the leader would send the large one again.
func (q *Queue) divert(it *item) bool {
	key := laneKey{it.a, Raft}
	if !q.isLarge(it.size) {
		if it.m.GetType() != raftpb.MsgApp || q.laneOf(key) == nil || q.fragmented+it.size > MaxFragmented {
			return false
		}
		q.fragmented += it.size
	}
	var w writer
	w.message(it.m)
	q.addToLane(key, it.size, w.pieces())
	return true
}

func (q *Queue) laneOf(key laneKey) *lane {
	if i := slices.IndexFunc(q.lanes, func(l *lane) bool { return l.key == key }); i >= 0 {
		return q.lanes[i]
	}
	return nil
}

func (q *Queue) addToLane(key laneKey, size int, message []Piece) {
	l := q.laneOf(key)
	if l == nil {
		l = &lane{key: key}
		q.lanes = append(q.lanes, l)
	}
	for _, p := range message {
		size -= len(p.Data)
		l.pieces = append(l.pieces, piece{a: key.id, b: uint64(key.class), data: p.Data, more: uint64(size)})
	}
}

// nextFragments takes the fragments for one frame from the lanes, round robin.
func (q *Queue) nextFragments() (out []piece) {
	for room := fragmentBytes; room > 0 && len(q.lanes) > 0; {
		l := q.lanes[0]
		p := l.pieces[0]
		if len(p.data) > room {
			rest := p.data[room:]
			l.pieces[0].data, p.data, p.more = rest, p.data[:room], p.more+uint64(len(rest))
		} else {
			l.pieces[0] = piece{}
			l.pieces = l.pieces[1:]
		}
		out = append(out, p)
		room -= len(p.data) + overhead
		if len(l.pieces) == 0 {
			q.lanes = slices.Delete(q.lanes, 0, 1)
		} else if room <= 0 {
			q.lanes = append(slices.Delete(q.lanes, 0, 1), l)
		}
		// A message takes memory on both sides until its last fragment.
		if l.sent += len(p.data); p.more == 0 {
			q.fragmented -= l.sent
			l.sent = 0
		}
	}
	return out
}

// countComplete counts the messages of a class that end among the fragments.
func countComplete(fragments []piece, class Class) (n int) {
	for _, p := range fragments {
		if Class(p.b) == class && p.more == 0 {
			n++
		}
	}
	return n
}

// maxLanes is the number of incomplete messages that a decoder holds.
const maxLanes = 1 << 14

// fragment reads a fragment, and adds the message that it completes to f.
func (d *Decoder) fragment(f *Frame, data []byte, items *int) error {
	p, err := decodePart(Inputs, data)
	if err != nil {
		return err
	}
	key := laneKey{p.a, Class(p.b)}
	begun, ok := d.lanes[key]
	if !ok && len(d.lanes) == maxLanes {
		return fmt.Errorf("more than %d incomplete messages", maxLanes)
	}
	d.fragmented -= len(begun.data) + int(begun.more)
	p, complete, err := begun.join(p, MaxFragmented-d.fragmented)
	if err != nil {
		return err
	}
	if !complete {
		d.lanes[key] = begun
		d.fragmented += len(begun.data) + int(begun.more)
		return nil
	}
	delete(d.lanes, key)
	switch key.class {
	case Raft:
		m, err := decodeMessage(p.data, ok, items)
		if err == nil {
			f.Raft = append(f.Raft, RaftMessage{Shard: p.a, M: m})
		} else if !errors.Is(err, errLater) {
			return err
		}
	case Answers:
		f.Answers = append(f.Answers, Call{ID: p.a, Data: p.data})
	default:
		return fmt.Errorf("fragment of unknown class %d", p.b)
	}
	return nil
}
