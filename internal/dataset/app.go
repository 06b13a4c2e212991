package dataset

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/dataset/tabular"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// AppEvent is a row read as an event of an app.
type AppEvent struct {
	Line int
	// Time is zero if the event has none.
	Time time.Time
	// ID is empty if the event has none. Owner is then the key of the grain that stores it.
	ID, Owner string
	// Content is a hash of the values. It does not depend on which of them the app declares.
	Content int64
	JSON    string
	// Occurrence numbers identical rows without an id, from 0.
	Occurrence int64
	// CaseID is the id by which labels name the event. A labelled row without an ID gets one, which JSON has too.
	CaseID string

	truths string
}

// AppSchema says what events of an app the rows of a file are.
type AppSchema struct {
	// Multiply has decimal factors for numeric fields.
	Multiply map[string]string
	// Warn receives a message for each declared field that the file lacks.
	Warn func(string)
	// Labels are read from their own columns, and never become fields.
	Labels []string
	// Required names the fields and labels that need a column.
	Required []string
	// Source keeps the derived ids of one data set apart from those of another.
	Source string

	// declared converts and checks events, and routed finds their owners, as on the node.
	declared, routed *plan.Event
}

// Use selects a type of event of an app's newest version.
func (s *AppSchema) Use(app *appv1.App, event string) error {
	declared := cmp.Or(app.Pending, app.Active).Spec
	newest, err := plan.Compile(plan.Resolve(&entityv1.App{}, declared, 1).Version)
	if err != nil {
		return err
	}
	version := plan.Resolve(&entityv1.App{}, app.Active.Spec, 1).Version
	version.Owners = app.Owners
	active, err := plan.Compile(version)
	if err != nil {
		return err
	}
	if s.declared = cmp.Or(newest.Event(event), active.Event(event)); s.declared == nil {
		return errors.New(spelling.Unknown("event", event, spec.Names(declared.Events)))
	}
	s.routed = cmp.Or(active.Event(event), s.declared)
	return nil
}

// UseDraft selects a type of event of an app that no cluster has.
func (s *AppSchema) UseDraft(event *plan.Event) { s.declared, s.routed = event, event }

// Event returns the selected type of event.
func (s *AppSchema) Event() *plan.Event { return s.declared }

// Read reads events, ordered by time and line. Columns without a declared field are kept as they are.
func (s *AppSchema) Read(ctx context.Context, in io.ReaderAt, o Options) (*Set[AppEvent], error) {
	fields, err := s.fields()
	if err != nil {
		return nil, err
	}
	var wanted []tabular.Field
	for _, f := range fields {
		wanted = append(wanted, s.wanted(f))
	}
	for _, name := range s.Labels {
		wanted = append(wanted, s.labelField(name))
	}
	for i, w := range wanted {
		wanted[i].Optional = !slices.Contains(s.Required, w.Name)
	}
	t, err := tabular.Open(ctx, in, wanted, o.Options)
	if err != nil {
		return nil, err
	}
	t.Keep()
	for i, f := range fields {
		f.column = t.Columns[i]
	}
	p := &appParser{AppSchema: s, labels: slices.Clone(t.Columns[len(fields):])}
	p.fields = s.withoutLabels(t, fields, p.labels)
	p.labelled = slices.ContainsFunc(p.labels, (*tabular.Column).Present)
	p.timed = slices.ContainsFunc(p.fields, func(f *appField) bool { return f.isTime && f.column.Present() })
	if err := p.checkMatched(t); err != nil {
		return nil, err
	}
	return read(ctx, t, o, format[AppEvent]{idName: "id", parse: p.parse, preview: p.preview, decode: p.decode})
}

func (s *AppSchema) fields() (fields []*appField, err error) {
	for _, f := range s.declared.Fields {
		if slices.Contains(s.Labels, f.Name) {
			continue
		}
		isKey := func(t *plan.Target) bool { return spec.Index(t.Key, f.Name) >= 0 }
		fields = append(fields, &appField{Field: f, isTime: f.Name == s.declared.EventSpec.Time,
			isTruth: s.declared.Implicit && f.Name == spec.LabelValueField,
			isID:    f.Name == s.declared.Id || slices.ContainsFunc(s.declared.Targets, isKey)})
	}
	for name, text := range s.Multiply {
		f := spec.Find(fields, name)
		factor, ok := new(big.Rat).SetString(text)
		if !ok || f == nil || f.Type != appv1.Type_TYPE_INT && f.Type != appv1.Type_TYPE_DOUBLE {
			return nil, fmt.Errorf("--multiply %s=%s needs a numeric field of %s and a number", name, text, s.declared.Name)
		}
		f.factor = factor
	}
	return fields, nil
}

// wanted lets a field take a column with another usual name, unless that is the name of a field too.
func (s *AppSchema) wanted(f *appField) tabular.Field {
	w := tabular.Field{Name: f.Name, Optional: true, Time: f.isTime}
	if w.Time {
		w.Aliases = append([]string{"time"}, timeAliases...)
	} else if f.isTruth {
		label := s.declared.Gives[0].Name
		w.Aliases = append(s.labelField(label).Aliases, label, "label")
	} else if f.isID {
		w.Aliases = []string{tabular.Normalize(f.Name) + "id"}
	}
	w.Aliases = slices.DeleteFunc(w.Aliases, func(alias string) bool {
		return slices.ContainsFunc(s.declared.Fields, func(f *appv1.Field) bool { return tabular.Normalize(f.Name) == alias })
	})
	return w
}

// checkMatched refuses a file that has no declared field, and warns about each that it lacks.
func (a *appParser) checkMatched(t *tabular.Table) error {
	s := a.AppSchema
	if a.labelled && s.declared.Id == "" {
		return fmt.Errorf("labels name their events by id, but %s has none; add a string field and \"id: FIELD\" to the "+
			"event, even if the file has no such column, or pass --label ''", s.declared.Name)
	} else if !slices.ContainsFunc(a.fields, func(f *appField) bool { return f.column.Present() }) {
		return fmt.Errorf("no column matches a field of %s; found: %s; wanted: %s; pass --map FIELD=COLUMN, "+
			"or --columns if the file has no header", s.declared.Name, tabular.List(t.Header),
			tabular.List(spec.Names(s.declared.Fields)))
	}
	var spare []string
	for _, c := range t.Kept {
		spare = append(spare, c.Name)
	}
	if f := spec.Find(a.fields, spec.LabelValueField); f != nil && f.isTruth && !f.column.Present() && spare != nil {
		return fmt.Errorf("no column for the label's value; found: %s; pass --map value=COLUMN, or --set value=true if "+
			"every row is true", tabular.List(t.Header))
	}
	for _, c := range t.Columns {
		if c.Present() || t.Given(c.Field) || a.labelled && c.Field == s.declared.Id || slices.Contains(a.labels, c) {
			continue
		}
		effect := "the events lack it"
		if c.Field == s.declared.EventSpec.Time {
			effect = "the events get the current time"
		} else if s.declared.Implicit && c.Field == spec.LabelValueField {
			effect = "every label is true"
		}
		s.Warn(fmt.Sprintf("no column for the field %s, so %s; pass --map %[1]s=%[3]s, or --map %[1]s= if the file has none",
			c.Field, effect, tabular.Quote(suggestColumn(c.Field, spare))))
	}
	return nil
}

// suggestColumn returns a column with a similar name, or a placeholder.
func suggestColumn(field string, columns []string) string {
	hasWord := func(column string) bool { return slices.Contains(tabular.Words(column), strings.ToLower(field)) }
	if i := slices.IndexFunc(columns, hasWord); i >= 0 {
		return columns[i]
	}
	return cmp.Or(spelling.Closest(field, columns), "COLUMN")
}

type appParser struct {
	*AppSchema
	fields []*appField
	labels []*tabular.Column
	// timed means that the file has the event time, and labelled that it has a label.
	timed, labelled bool
	// These are reused for each row.
	members []tabular.Member
	buffer  []byte
}

func (a *appParser) parse(r *tabular.Row, p *parsed) bool {
	a.members = a.members[:0]
	for _, f := range a.fields {
		if f.isTruth && f.column.Present() && r.Missing(f.column) { // an event without a value would be true
			return false
		} else if value := f.json(r); value != "" {
			a.members = append(a.members, tabular.Member{Name: f.Name, JSON: value})
			if !a.timed {
				f.checkTotal(r, value)
			}
		}
	}
	truths := a.truths(r)
	if a.members = r.Kept(a.members); r.Err != nil {
		return false
	}
	text := a.object()
	row, fault := a.declared.Check(text, time.Now())
	if fault != nil {
		if f := spec.Find(a.fields, fault.Field); f != nil {
			r.FailCell(f.column, fault.Reason)
		}
		r.FailCell(nil, fault.Error())
		return false
	}
	if at := a.declared.Time(row, -1); at >= 0 {
		p.time = time.UnixMicro(at)
	}
	if a.routed != a.declared {
		row = a.routed.Read(text)
	}
	id, owner := a.routed.ID(row), ""
	if id != "" {
		p.id = p.id.Text(id)
	} else if owner = a.routed.OwnerKey(row, 0); len(a.routed.Targets) == 0 {
		owner += labelledIDs(a.routed, text) // nothing else tells these rows from those of another file
	}
	p.body, p.labels = p.body.Text(id).Text(owner).Int(a.content()), p.labels.Text(text).Text(truths)
	return true
}

func (a *appParser) decode(at position, r extsort.Record) AppEvent {
	e := AppEvent{Line: at.line, Time: at.time, ID: r.NextText(), Owner: r.NextText(), Content: r.NextInt(),
		JSON: r.NextText(), Occurrence: at.occurrence, truths: r.NextText()}
	a.deriveID(&e)
	return e
}

// object sorts the members, so that the order of the columns does not matter.
func (a *appParser) object() string {
	slices.SortStableFunc(a.members, func(x, y tabular.Member) int { return strings.Compare(x.Name, y.Name) })
	b := append(a.buffer[:0], '{')
	for i, m := range a.members {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(append(b, tabular.JSONString(m.Name)...), ':'), m.JSON...)
	}
	a.buffer = append(b, '}')
	return string(a.buffer)
}

// content goes into the import log, so it must never change.
func (a *appParser) content() (sum int64) {
	for _, m := range a.members {
		if value := gjson.Parse(m.JSON); value.Type != gjson.Null && m.JSON != `""` {
			a.buffer = append(append(a.buffer[:0], tabular.Normalize(m.Name)...), '=')
			a.buffer = appendUntyped(a.buffer, value)
			sum += int64(xxhash.Sum64(a.buffer))
		}
	}
	return sum
}

// appendUntyped gives a number, a bool or a time the same form as the text from which a later version would read it.
func appendUntyped(b []byte, value gjson.Result) []byte {
	text := value.Raw
	if value.Type == gjson.String {
		text = value.Str
	}
	if yes, err := strconv.ParseBool(text); err == nil {
		return strconv.AppendBool(b, yes)
	} else if len(text) >= len(time.DateOnly) && text[4] == '-' {
		if at, ok := plan.ParseTime(text); ok {
			return at.AppendFormat(b, time.RFC3339Nano)
		}
	} else if strings.Contains(text, ".") && strings.Trim(text, "-.0123456789") == "" {
		if text = strings.TrimSuffix(strings.TrimRight(text, "0"), "."); text == "0" || text == "1" {
			return strconv.AppendBool(b, text == "1")
		}
	}
	return append(b, text...)
}

func (a *appParser) preview(e AppEvent) (values []Value) {
	for _, f := range a.fields {
		var value any
		switch member := gjson.Get(e.JSON, f.Name); {
		case member.Type == gjson.String:
			value = member.Str
		case member.Exists():
			value = json.RawMessage(member.Raw)
		}
		values = append(values, Value{f.Name, value})
	}
	for i, name := range a.Labels {
		values = append(values, Value{name, [...]any{Unknown: nil, False: false, True: true}[e.Truth(i)]})
	}
	return values
}
