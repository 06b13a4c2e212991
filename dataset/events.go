package dataset

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/extsort"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// The fields of an event outside its payload. No protobuf field can have these names.
const (
	KeyField  = "@key"
	TimeField = "@time"
	IDField   = "@id"
)

// Event is a row read as an event of any kind.
type Event struct {
	Line int
	// Time is zero, and ID empty, if the file has no such column.
	Time    time.Time
	Key, ID string
	Payload []byte
	// Occurrence numbers identical rows without an id, from 0.
	Occurrence int64
}

// Schema says what events the rows of a file are.
type Schema struct {
	Kind    string
	Message protoreflect.MessageDescriptor
	// Missing is what to do if a number or the time is missing: "reject" (the default), "skip" or "zero".
	Missing string
	// Multiply has decimal factors for numeric fields.
	Multiply map[string]string
}

// Event returns a row's event, without an event id.
func (s *Schema) Event(e Event) *granaryv1.Event {
	event := &granaryv1.Event{
		Grain: s.Kind + "/" + e.Key, Type: string(s.Message.FullName()),
		Payload: &granaryv1.Event_Protobuf{Protobuf: e.Payload},
	}
	if !e.Time.IsZero() {
		event.Time = timestamppb.New(e.Time)
	}
	return event
}

// Read reads events, ordered by time and line.
func (s *Schema) Read(ctx context.Context, in io.ReaderAt, o Options) (*Set[Event], error) {
	fields, err := payloadFields(s.Message, s.Multiply)
	if err != nil {
		return nil, err
	}
	var wanted []tabular.Field
	for _, f := range fields {
		wanted = append(wanted, f.wanted())
	}
	t, err := tabular.Open(ctx, in, append(wanted,
		tabular.Field{Name: KeyField},
		tabular.Field{Name: TimeField, Optional: true, Time: true, Aliases: timeAliases},
		tabular.Field{
			Name: IDField, Optional: true, Aliases: []string{"eventid"},
			Explicit: tabular.Normalize(o.Map[KeyField]) == "id",
		},
	), o.Options)
	if err != nil {
		return nil, err
	}
	for i, f := range fields {
		f.column = t.Columns[i]
	}
	if err := s.checkMatched(fields, t, o); err != nil {
		return nil, err
	}
	c := t.Columns[len(fields):]
	p := eventParser{Schema: s, fields: fields, key: c[0], time: c[1], id: c[2]}
	return read(ctx, t, o, format[Event]{
		idName: "key and id", parse: p.parse, preview: p.preview,
		decode: func(at position, r extsort.Record) Event {
			return Event{at.line, at.time, r.NextText(), r.NextText(), []byte(r.NextText()), at.occurrence}
		},
	})
}

// checkMatched refuses to publish empty events by accident.
func (s *Schema) checkMatched(fields []*field, t *tabular.Table, o Options) error {
	var names []string
	for _, f := range fields {
		if f.column.Present() || slices.ContainsFunc(slices.Collect(maps.Keys(o.Map)), f.isCalled) {
			return nil
		}
		names = append(names, f.JSONName())
	}
	if len(names) == 0 || len(t.Ignored()) == 0 {
		return nil
	}
	return fmt.Errorf("no column matches a field of %s; found: %s; wanted: %s; pass --map FIELD=COLUMN, "+
		"or --map %s= to send empty events", s.Message.Name(), tabular.List(t.Header), tabular.List(names), names[0])
}

type eventParser struct {
	*Schema
	fields        []*field
	key, time, id *tabular.Column
}

func (e eventParser) parse(r *tabular.Row, p *parsed) bool {
	if c := e.firstMissing(r); c != nil {
		if e.Missing != "skip" {
			r.FailCell(c, "the value is missing; pass --missing skip to leave out such rows")
		}
		return false
	}
	m := dynamicpb.NewMessage(e.Message)
	for _, f := range e.fields {
		f.set(r, m)
	}
	payload, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		r.Fail(nil, "%v", err)
	}
	key, id := r.ID(e.key, maxKeyBytes), ""
	if e.time.Present() {
		p.time = eventTime(r, e.time)
	}
	if e.id.Present() {
		id = r.ID(e.id, maxKeyBytes)
		p.id = p.id.Text(key).Text(id)
	}
	p.body = p.body.Text(key).Text(id).Text(string(payload))
	return true
}

func (e eventParser) preview(event Event) (values []Value) {
	if e.time.Present() {
		values = append(values, Value{"time", event.Time})
	}
	if values = append(values, Value{"key", event.Key}); e.id.Present() {
		values = append(values, Value{"id", event.ID})
	}
	var payload json.RawMessage // null if it cannot be shown, as with an Any of an unknown type
	if m := dynamicpb.NewMessage(e.Message); proto.Unmarshal(event.Payload, m) == nil {
		payload, _ = protojson.Marshal(m)
	}
	return append(values, Value{"payload", payload})
}

// firstMissing returns a column whose missing value would otherwise be taken for zero.
func (e eventParser) firstMissing(r *tabular.Row) *tabular.Column {
	if e.time.Present() && r.Missing(e.time) {
		return e.time
	}
	for _, f := range e.fields {
		if e.Missing != "zero" && f.isNumber() && !f.HasPresence() && f.column.Present() && r.Missing(f.column) {
			return f.column
		}
	}
	return nil
}
