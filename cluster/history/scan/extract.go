package scan

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pbwire"
)

// outcomeOf returns 0 for a record that is no event.
func outcomeOf(t entry.Type) Outcome {
	switch t {
	case entry.Input, entry.Timer:
		return Applied
	case entry.Void:
		return Rejected
	case entry.DeadLetter:
		return DeadLettered
	default:
		return 0
	}
}

// Extract appends the rows that a journal record has for a request. They alias its entry, and are not projected.
func Extract(r *Request, lineage, index uint64, record *entry.Record, rows []Row) ([]Row, error) {
	if r.Source != Messages && record.Kind != r.Name {
		return rows, nil
	}
	row := Row{Key: record.Key, Seq: record.Seq, Time: record.Time, EventTime: cmp.Or(record.EventTime, record.Time*1000),
		Type: record.Event, Data: record.Payload, Outcome: Applied,
		Position: entry.Position{Lineage: lineage, Index: index, Ordinal: record.Ordinal}}
	switch {
	case r.Source == Messages:
		return r.appendMessages(rows, row, record)
	case r.Source == Events && outcomeOf(record.Type) != 0:
		row.Outcome, row.Deferred = outcomeOf(record.Type), slices.ContainsFunc(record.Effects, isDefer)
	case r.Source == Replies && record.Type == entry.Answer && len(record.Reason) == 0:
		row.Deferred = true
	case r.Source == Replies && outcomeOf(record.Type) == Applied && len(record.Reply) > 0:
		row.Type, row.Data = unpackAny(record.Reply)
	default:
		return rows, nil
	}
	if !r.selects(&row) {
		return rows, nil
	}
	if r.Details {
		row.ID, row.Source, row.Reason, row.Reply = record.ID, []byte(record.Source), record.Reason, record.Reply
		row.Value = record.Value()
		if row.Headers = slices.Clone(record.Headers); record.Sender.Kind != "" {
			row.Grain = append([]byte(record.Sender.Kind+"/"), record.Sender.Key...)
		}
	}
	return append(rows, row), nil
}

func isDefer(e entry.Effect) bool { return e.Type == entry.Defer }

func (r *Request) selects(row *Row) bool {
	return (r.At == 0 || row.Time <= r.At) && r.Time.has(row.Time) && r.EventTime.has(row.EventTime) &&
		r.Keys.has(row.Key) && (len(r.Types) == 0 || r.Source == States || slices.Contains(r.Types, row.Type))
}

func (r *Request) messageSource() published.Selector {
	if r.Topic != "" {
		return published.Selector{Kind: queue.TopicKind, Prefix: r.Topic}
	}
	return published.Selector{Stream: r.Name}
}

func (r *Request) appendMessages(rows []Row, shared Row, record *entry.Record) ([]Row, error) {
	messages, err := r.messageSource().Messages(shared.Position.Lineage, shared.Position.Index, record)
	for _, m := range messages {
		row := shared
		row.Key, row.Type, row.Data, row.Tombstone = []byte(m.Key), m.Type, m.Data, m.Tombstone
		if text, ok := m.Headers[published.EventTimeHeader]; ok {
			if t, ok := published.ParseEventTime(text); ok {
				// Sub saturates, where UnixNano would wrap around.
				row.EventTime = min(int64(t.Sub(time.Unix(0, 0))), math.MaxInt64-1)
			}
		}
		if !r.selects(&row) {
			continue
		}
		if r.Details {
			row.ID, row.Grain = []byte(m.Id), []byte(m.Grain)
			for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
				row.Headers = append(row.Headers, entry.Attribute{Name: []byte(name), Value: []byte(m.Headers[name])})
			}
		}
		rows = append(rows, row)
	}
	return rows, err
}

// unpackAny returns the message name and value of a google.protobuf.Any that a turn encoded.
func unpackAny(data []byte) (name string, value []byte) {
	name = string(pbwire.Bytes(data, 1))
	return name[strings.LastIndexByte(name, '/')+1:], pbwire.Bytes(data, 2)
}

func (r *Request) project(dst, data []byte) []byte {
	if !r.Project {
		return append(dst, data...)
	}
	return appendFields(dst, data, r.Fields)
}

// appendFields appends some top-level fields of a message. Malformed data stays, so that its reader reports it.
func appendFields(dst, data []byte, fields []int32) []byte {
	for len(data) > 0 && len(fields) > 0 {
		number, _, n := protowire.ConsumeField(data)
		if n < 0 {
			return append(dst, data...)
		}
		if slices.Contains(fields, int32(number)) {
			dst = append(dst, data[:n]...)
		}
		data = data[n:]
	}
	return dst
}
