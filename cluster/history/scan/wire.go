package scan

import (
	"github.com/granary-dev/granary/internal/entry"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// A page is a journal entry, because that format names each type once and is read without copying. A row's position
// travels as the record's cause, its outcome as the schema, its flags as hops, and its grain as the trace.
const (
	deferredFlag = 1 << iota
	tombstoneFlag
)

func appendRow(b *entry.Builder, row *Row) {
	record := entry.Record{Type: entry.Input, Kind: "row", Key: row.Key, Seq: row.Seq, Time: row.Time,
		EventTime: row.EventTime, Event: row.Type, Payload: row.Data, Cause: row.Position, Schema: uint64(row.Outcome),
		ID: row.ID, StateAfter: row.Source, Trace: row.Grain, Reason: row.Reason, Reply: row.Reply, Headers: row.Headers}
	if row.Deferred {
		record.Hops |= deferredFlag
	}
	if row.Tombstone {
		record.Hops |= tombstoneFlag
	}
	if row.Value != nil {
		record.Extensions = []entry.Extension{{ID: entry.ExtensionValue, Data: row.Value}}
	}
	b.Append(&record)
}

func decodeRows(page []byte) ([]Row, error) {
	reader, err := entry.Open(page)
	if err != nil {
		return nil, err
	}
	rows := make([]Row, reader.Count)
	var r entry.Record
	for i := range rows {
		if _, err := reader.Next(&r); err != nil {
			return nil, err
		}
		rows[i] = Row{Key: r.Key, Seq: r.Seq, Time: r.Time, EventTime: r.EventTime, Type: r.Event, Data: r.Payload,
			Position: r.Cause, Outcome: Outcome(r.Schema), Deferred: r.Hops&deferredFlag != 0,
			Tombstone: r.Hops&tombstoneFlag != 0, ID: r.ID, Source: r.StateAfter, Grain: r.Trace, Reason: r.Reason,
			Reply: r.Reply, Value: r.Value()}
		if len(r.Headers) > 0 {
			rows[i].Headers, r.Headers = r.Headers, nil
		}
	}
	return rows, nil
}

func (r *Request) toProto() *scanv1.PageRequest {
	m := &scanv1.PageRequest{Source: uint32(r.Source), Name: r.Name, Topic: r.Topic, Types: r.Types, At: r.At,
		KeyFrom: []byte(r.Keys.From), KeyTo: []byte(r.Keys.To), TimeFrom: r.Time.From, TimeTo: r.Time.To,
		EventTimeFrom: r.EventTime.From, EventTimeTo: r.EventTime.To, Project: r.Project, Fields: r.Fields,
		Details: r.Details, ValueFields: r.ValueFields, DecisionFields: r.DecisionFields, Columns: r.Columns,
		Sieve: r.Sieve}
	for _, e := range r.AppEvents {
		m.AppEvents = append(m.AppEvents, &scanv1.AppEvents{App: e.App, Type: e.Type, Marks: e.Marks,
			EventTimeFrom: e.EventTime.From, EventTimeTo: e.EventTime.To, TimeFrom: e.Time.From, TimeTo: e.Time.To})
	}
	return m
}

func requestOf(m *scanv1.PageRequest) Request {
	r := Request{Source: Source(m.Source), Name: m.Name, Topic: m.Topic, Types: m.Types, At: m.At,
		Keys: KeyRange{string(m.KeyFrom), string(m.KeyTo)}, Time: Interval{m.TimeFrom, m.TimeTo},
		EventTime: Interval{m.EventTimeFrom, m.EventTimeTo}, Project: m.Project, Fields: m.Fields, Details: m.Details,
		ValueFields: m.ValueFields, DecisionFields: m.DecisionFields, Columns: m.Columns, Sieve: m.Sieve}
	for _, e := range m.AppEvents {
		r.AppEvents = append(r.AppEvents, AppEvents{App: e.App, Type: e.Type, Marks: e.Marks,
			EventTime: Interval{e.EventTimeFrom, e.EventTimeTo}, Time: Interval{e.TimeFrom, e.TimeTo}})
	}
	return r
}
