package dataset

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"reflect"
	"slices"
	"time"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/dropped"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/spelling"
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
	// SKUs has, for a field or FIELD.MEMBER, the path of a file that gives each SKU its product.
	SKUs map[string]string
	// Warn receives a message for each declared field that the file lacks.
	Warn func(string)
	// Labels are read from their own columns, and never become fields.
	Labels []string
	// Required names the fields and labels that need a column.
	Required []string
	// Source keeps the derived ids of one data set apart from those of another.
	Source string
	// Live says that the events will not be sent as history.
	Live bool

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
	active.AlsoRead(app.Pending.GetSpec())
	s.declared = cmp.Or(newest.Event(event), active.Event(event))
	if s.declared == nil {
		return errors.New(spelling.Unknown("event", event, spec.Names(declared.Events)))
	} else if s.declared.Parent != "" {
		return errors.New(spec.WhyNotSent(s.declared.EventSpec))
	} else if s.declared.ShownBy != "" {
		return fmt.Errorf("%s cannot be imported, because the ranking %s makes its events; import past views or clicks "+
			"as an event of their own", event, s.declared.ShownBy)
	}
	s.routed = cmp.Or(active.Event(event), s.declared)
	return nil
}

// UseDraft selects a type of event of an app that no cluster has.
func (s *AppSchema) UseDraft(event *plan.Event) { s.declared, s.routed = event, event }

// Event returns the selected type of event.
func (s *AppSchema) Event() *plan.Event { return s.declared }

// Read reads events, ordered by time and line. Columns without a declared field are sent as they are.
func (s *AppSchema) Read(ctx context.Context, in io.ReaderAt, o Options) (*Set[AppEvent], error) {
	fields, err := s.fields()
	if err != nil {
		return nil, err
	}
	err = s.readSKUs(ctx, fields, o.Options)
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
		required := i < len(fields) && fields[i].Required
		wanted[i].Optional = !required && !slices.Contains(s.Required, w.Name)
	}
	o.Catalog = s.declared.Replaces
	t, err := tabular.Open(ctx, in, wanted, o.Options)
	if err != nil {
		return nil, err
	}
	t.Keep(s.declared.Trims())
	for i, f := range fields {
		f.column = t.Columns[i]
	}
	p := &appParser{AppSchema: s, kept: t.Kept, labels: slices.Clone(t.Columns[len(fields):])}
	p.catalog.items, p.catalog.attributes = plan.AttributesOf(s.declared)
	defer p.catalog.keys.Close()
	p.fields = s.withoutLabels(t, fields, p.labels)
	p.labelled = slices.ContainsFunc(p.labels, (*tabular.Column).Present)
	p.timed = slices.ContainsFunc(p.fields, func(f *appField) bool { return f.isTime && f.column.Present() })
	if err := s.checkEnvelope(t, p.fields); err != nil {
		return nil, err
	}
	if err := p.checkMatched(t); err != nil {
		return nil, err
	}
	if err := p.bind(t, o.Options); err != nil {
		return nil, err
	}
	p.warnOfMovedMembers(t)
	p.warnOfUnits(t)
	set, err := read(ctx, t, o, format[AppEvent]{idName: "id", parse: p.parse, preview: p.preview, decode: p.decode,
		same: p.same, merge: p.merge, partOf: p.partOf})
	if err != nil {
		return nil, err
	}
	if t.Feed != nil {
		for _, warning := range t.Feed.Warnings() {
			s.Warn(warning)
		}
	}
	set.Dropped = p.droppedNames(t)
	set.Replaced, err = p.catalog.countReplaced(s.Warn)
	if err != nil {
		set.Close()
		return nil, err
	}
	return set, nil
}

func (s *AppSchema) fields() (fields []*appField, err error) {
	var keys []*appv1.Field
	for _, t := range s.declared.Targets {
		for _, i := range t.KeyFields {
			keys = append(keys, s.declared.Fields[i])
		}
	}
	inputs := spec.WithInputs(s.declared.EventSpec, keys...)
	for i, f := range s.declared.Fields {
		if slices.Contains(s.Labels, f.Name) || !s.declared.IsRead(i) {
			continue
		}
		fields = append(fields, &appField{Field: f, isTime: f.Name == s.declared.EventSpec.Time,
			feedsKey: slices.Contains(inputs, f),
			isTruth:  s.declared.Implicit && f.Name == spec.LabelValueField,
			isID:     f.Name == s.declared.Id || slices.Contains(keys, f)})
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

type appParser struct {
	*AppSchema
	fields  []*appField
	labels  []*tabular.Column
	sources []*appSource
	catalog catalogCheck
	// removed has the paths of ignored members, of labels, and of fields that are left out.
	removed [][]string
	// hashedAsKept has the columns that only a from has made the columns of fields.
	hashedAsKept []*tabular.Column
	// timed means that the file has the event time, and labelled that it has a label.
	timed, labelled bool
	// whole means that a row is a JSON object that is sent with all its members.
	whole bool
	// unwraps means that the rows are change records, from which the import takes the fields out.
	unwraps bool
	// kept has the columns without a field, and tooLong the names of those that some row had no room for.
	kept    []*tabular.Column
	tooLong []string
	// dropped has the members that the app will not store.
	dropped dropped.Names
	// merged says that some rows were the line items of one event.
	merged bool
	// These are reused for each row.
	hashed, members []tabular.Member
	values          []string
	object          jsonNode
	buffer          []byte
}

// convert reads the value of each source. It returns false for a row that is bad or skipped.
func (a *appParser) convert(r *tabular.Row) bool {
	a.hashed, a.values = a.hashed[:0], a.values[:0]
	for _, s := range a.sources {
		f := s.field
		hasValue := func(other *appSource) bool { return other.field == f && !r.Missing(other.column) }
		if f.isTruth && r.Missing(s.column) { // an event without a value would be true
			return false
		} else if f.isTime && !slices.ContainsFunc(a.sources, hasValue) {
			r.FailCell(s.column, "the event time is missing") // the current time would put an old row into live windows
			return false
		}
		sent, converted := s.read(r, a.Warn)
		if !a.timed && !f.isID && r.IsLabelledSum(s.column) { // no missing time gives a doubtful total away
			r.Fail(s.column, "is the sum of the rows above")
		}
		sent = a.mapSKUs(r, s, sent)
		if r.Err != nil {
			return false
		}
		a.values = append(a.values, sent)
		if f.hashedByName && s.column == f.column {
			a.hashed = append(a.hashed, tabular.Member{Name: f.Name, JSON: r.Hashed(s.column, converted)})
		}
	}
	return true
}

// assemble returns the event of a converted row.
func (a *appParser) assemble(r *tabular.Row) string {
	a.members, a.hashed = r.Kept(a.members, a.hashed)
	if a.whole {
		a.members = r.Unkept(a.members)
	}
	o := &a.object
	o.children = o.children[:0]
	o.add(a.members)
	for _, path := range a.removed {
		o.remove(path)
	}
	for i, s := range a.sources {
		if a.values[i] != "" {
			o.set(s.path, a.values[i])
		} else if !a.whole || s.field.moved || r.JSON(s.column) != "" {
			o.remove(s.path)
		}
	}
	if a.unwraps && o.index("source") >= 0 { // by which a node knows and refuses a change record
		o.children[o.index("source")].name = "source_2"
	}
	o.sort()
	a.buffer = o.append(a.buffer[:0])
	a.fit(r)
	return string(a.buffer)
}

func (a *appParser) parse(r *tabular.Row, p *parsed) bool {
	if !a.convert(r) {
		return false
	}
	truths := a.truths(r)
	text := a.assemble(r)
	content := a.content(r)
	if r.Err != nil {
		return false
	}
	row, fault := a.declared.Check(text, time.Now())
	if fault == nil && a.Live {
		fault = a.declared.CheckLive(row)
	}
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
	a.noteDropped(text, r.Line)
	a.catalog.checkClearing(r, row)
	if a.declared.ID(row) == "" {
		a.catalog.addKey(row, p.time.UnixMicro(), r.Line, content)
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
	p.body, p.labels = p.body.Text(id).Text(owner).Int(content), p.labels.Text(text).Text(truths)
	return true
}

func (a *appParser) decode(at position, r extsort.Record) AppEvent {
	e := AppEvent{Line: at.line, Time: at.time, ID: r.NextText(), Owner: r.NextText(), Content: r.NextInt(),
		JSON: r.NextText(), Occurrence: at.occurrence, truths: r.NextText()}
	a.deriveID(&e)
	return e
}

// same compares objects that are sent as they came, in which one value has several forms, or of which only the
// declared members are stored.
func (a *appParser) same(x, y AppEvent) bool {
	sameUndeclared := a.declared.StoreDeclared || a.whole && x.Content == y.Content
	return sameUndeclared && x.truths == y.truths &&
		reflect.DeepEqual(a.declared.Read(x.JSON), a.declared.Read(y.JSON))
}

func (a *appParser) preview(e AppEvent) (values []Value) {
	row := a.declared.Read(e.JSON)
	for _, f := range a.fields {
		value := row[spec.Index(a.declared.Fields, f.Name)]
		switch v := value.(type) {
		case nil, string:
		case []any:
			list, _ := json.Marshal(v) // it was read from JSON
			value = json.RawMessage(list)
		case time.Time:
			value = v.Format(time.RFC3339Nano)
		default:
			value = json.RawMessage(valueJSON(v))
		}
		values = append(values, Value{f.Name, value})
	}
	for i, name := range a.Labels {
		values = append(values, Value{name, [...]any{Unknown: nil, False: false, True: true, Void: nil}[e.Truth(i)]})
	}
	return values
}
