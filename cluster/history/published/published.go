// Package published decodes the messages that journal records hold: those that a turn published to a stream, and those
// that were appended to a topic. Subscriptions and scans both read through it, so they agree on each message's id.
package published

import (
	"bytes"
	"cmp"
	"iter"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// AppendEvent is the type of the events that hold a topic's messages.
const AppendEvent = "granary.broker.v1.Append"

// Selector selects the journal records that hold a stream's messages.
type Selector struct {
	// Stream is set for a stream of kinds, and Kind for a topic. Prefix selects the keys of the grains.
	Stream, Kind, Prefix string
}

// Record holds the messages of a journal record.
type Record struct {
	Items    []*pb.Message // by Point.Item; nil for a turn's other effects, and for erased messages
	Position entry.Position
	// ID, if set, is that of its only message.
	ID string
	// Time is the journal time in Unix microseconds.
	Time int64
}

// Decode returns no items for a record without messages. The result aliases the entry.
func (s Selector) Decode(lineage, index uint64, r *entry.Record) (_ Record, err error) {
	var items []*pb.Message
	switch {
	case s.Kind == "":
		for i := range r.Effects {
			if e := &r.Effects[i]; e.Type == entry.Publish && e.Stream == s.Stream &&
				bytes.HasPrefix(r.Key, []byte(s.Prefix)) {
				grain := r.Kind + "/" + string(r.Key)
				m := &pb.Message{Grain: grain, Key: StreamKey(e.Token, grain[len(r.Kind)+1:]), Type: e.Event,
					Data: decided.Payload(r, e), Tombstone: e.Timer == grains.TombstoneMark}
				items = append(append(items, make([]*pb.Message, i-len(items))...), m)
			}
		}
	case r.Kind == s.Kind && r.Event == AppendEvent && (r.Type == entry.Input || r.Type == entry.Timer) &&
		bytes.HasPrefix(r.Key, []byte(s.Prefix)):
		items, err = Unpack(r.Payload)
	}
	if len(items) == 0 {
		return Record{}, err
	}
	position := entry.Position{Lineage: lineage, Index: index, Ordinal: r.Ordinal}
	decoded := Record{Items: items, Position: position, Time: r.Time}
	if s.Stream == decided.Stream {
		decoded.ID = decided.MessageID(r)
	}
	return decoded, nil
}

// StreamKey returns the key of a message that a grain published.
func StreamKey(key []byte, grainKey string) string {
	return cmp.Or(strings.ToValidUTF8(string(key), "\uFFFD"), grainKey)
}

// Unpack decodes the payload of an [AppendEvent]. The messages alias it, and the erased ones are nil.
func Unpack(payload []byte) ([]*pb.Message, error) {
	var body brokerv1.Append
	if err := body.UnmarshalVTUnsafe(payload); err != nil {
		return nil, err
	}
	count := 0
	for rest := body.Messages; len(rest) > 0; count++ {
		_, n := protowire.ConsumeBytes(rest)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		rest = rest[n:]
	}
	slab, items, rest := make([]pb.Message, count), make([]*pb.Message, count), body.Messages
	for i := range items {
		data, n := protowire.ConsumeBytes(rest)
		if err := slab[i].UnmarshalVTUnsafe(data); err != nil {
			return nil, err
		}
		if !isErased(&slab[i]) {
			items[i] = &slab[i]
		}
		rest = rest[n:]
	}
	return items, nil
}

// Messages yields the messages that exist in a range of items, with their ids and times. The id includes the time
// because positions repeat after a restore.
func (r *Record) Messages(from, to int) iter.Seq2[int, *pb.Message] {
	return func(yield func(int, *pb.Message) bool) {
		id, at := make([]byte, 0, 48), timestamppb.New(time.UnixMicro(r.Time))
		for _, n := range [...]uint64{uint64(r.Time), r.Position.Lineage, r.Position.Index, uint64(r.Position.Ordinal)} {
			id = append(strconv.AppendUint(id, n, 36), '-')
		}
		for i := from; i < min(to, len(r.Items)); i++ {
			if m := r.Items[i]; m != nil {
				m.Id, m.Time = cmp.Or(r.ID, string(strconv.AppendUint(id, uint64(i), 36))), at
				if !yield(i, m) {
					return
				}
			}
		}
	}
}

// Messages returns the messages of a record. They alias its entry.
func (s Selector) Messages(lineage, index uint64, r *entry.Record) (all []*pb.Message, _ error) {
	decoded, err := s.Decode(lineage, index, r)
	if len(decoded.Items) == 0 {
		return nil, err
	}
	for _, m := range decoded.Messages(0, len(decoded.Items)) {
		all = append(all, m)
	}
	return all, nil
}

// EventTimeHeader sets the event time of a topic message.
const EventTimeHeader = "event-time"

// ParseEventTime reads the value of an [EventTimeHeader]. It has the forms of an app's time fields.
func ParseEventTime(header string) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339, header); err == nil { // unlike a field, it keeps its nanoseconds
		return t, true
	}
	return plan.ParseTimeField(header)
}
