package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// member is a node in a tree of paths.
type member struct {
	// fields has the indexes of the fields whose path ends here.
	fields   []int
	children map[string]*member
}

// membersOf returns a tree for the fields' first paths, one for their second paths, and so on.
func membersOf(fields []*appv1.Field) (trees []*member) {
	for i, f := range fields {
		for rank, path := range spec.Paths(f) {
			if rank == len(trees) {
				trees = append(trees, &member{})
			}
			end := trees[rank].insert(path)
			end.fields = append(end.fields, i)
		}
	}
	return trees
}

// AlsoRead makes a new version read the paths that a pending spec, which may be nil, gives to its fields. Events are
// checked against that spec, so without this they would be decided on nulls until the backfill ends.
func (v *Version) AlsoRead(pending *appv1.Spec) {
	for _, e := range v.Events {
		e.alsoRead(spec.Find(pending.GetEvents(), e.Name).GetFields())
	}
}

func (e *Event) alsoRead(next []*appv1.Field) {
	fields := slices.Clone(e.Fields)
	for i, f := range e.Fields {
		moved := spec.Find(next, f.Name)
		if f.Value != "" || moved == nil {
			continue
		}
		fields[i] = &appv1.Field{Name: f.Name}
		for _, steps := range append(spec.Paths(f), spec.Paths(moved)...) {
			if path := spec.JoinPath(steps); !slices.Contains(fields[i].From, path) {
				fields[i].From = append(fields[i].From, path)
			}
		}
		if objects := e.objects[f.Name]; objects != nil {
			objects.alsoRead(moved.Members)
		}
	}
	e.members = membersOf(fields)
}

func (m *member) insert(path []string) *member {
	for _, step := range path {
		if m.children == nil {
			m.children = map[string]*member{}
		}
		if m.children[step] == nil {
			m.children[step] = &member{}
		}
		m = m.children[step]
	}
	return m
}

// strictness says what a reader does with a value that does not fit its field.
type strictness int

const (
	// lenient takes it as absent.
	lenient strictness = iota
	// strict refuses it, and a member that appears twice.
	strict
)

// Read reads a stored event, which an earlier version may have checked. A value that does not convert is absent.
func (e *Event) Read(text string) Row { return e.readInto(nil, text) }

// ReadTime returns the time in the JSON of an event that has not been checked, or 0.
func (e *Event) ReadTime(text string) int64 {
	if len(text) > MaxEventBytes && CheckObject(text) != nil {
		return 0
	}
	return e.Time(e.Read(text), 0)
}

// readInto reuses the memory of a row, which may be nil.
func (e *Event) readInto(row Row, text string) Row {
	row, _ = e.read(row, gjson.Parse(text), lenient)
	if at := e.Time(row, 1); at < 0 {
		row[e.time] = nil
	}
	return row
}

func (e *Event) read(into Row, object gjson.Result, mode strictness) (Row, *FieldError) {
	if into == nil || cap(into) < len(e.Fields) {
		into = make(Row, len(e.Fields))
	}
	into = into[:len(e.Fields)]
	clear(into)
	r := reader{event: e, mode: mode, row: into}
	for rank, tree := range e.members {
		if rank > 0 {
			r.preferred = append(r.preferred[:0], r.row...)
		}
		r.walk(object, tree)
	}
	if r.fault != nil || e.computed == nil {
		return r.row, r.fault
	}
	cut := e.compute(r.row)
	if len(cut) > 0 {
		return r.row, fieldError(e.Fields[cut[0]].Name, "overflows or exceeds the limits of expressions for this event; "+
			"send smaller values, or simplify its value")
	}
	return r.row, nil
}

// reader fills a row from one JSON object.
type reader struct {
	event *Event
	mode  strictness
	row   Row
	// preferred is the row as the earlier paths have left it, or nil.
	preferred Row
	fault     *FieldError
}

func (r *reader) walk(container gjson.Result, parent *member) {
	isArray := container.IsArray()
	container.ForEach(func(key, value gjson.Result) bool {
		step := key.Str
		if isArray {
			step = strconv.Itoa(int(key.Num))
		}
		m := parent.children[step]
		if m == nil {
			return true
		}
		for _, field := range m.fields {
			r.set(field, &value)
		}
		if m.children != nil && value.Type == gjson.JSON {
			r.walk(value, m)
		}
		return r.fault == nil
	})
}

func (r *reader) set(field int, value *gjson.Result) {
	if r.fault != nil || value.Type == gjson.Null || r.preferred != nil && r.preferred[field] != nil {
		return
	}
	f := r.event.Fields[field]
	var converted any
	var fault *FieldError
	if f.Type == appv1.Type_TYPE_LIST && value.IsArray() {
		converted, fault = r.array(f, *value)
	} else {
		converted, fault = r.scalar(f.Name, f.Type, value)
	}
	switch {
	case converted == nil && fault == nil:
		return
	case r.mode == lenient:
	case fault != nil:
		r.fault = fault
	case r.row[field] != nil:
		r.fault = fieldError(f.Name, "appears twice")
	}
	r.row[field] = converted
}

// scalar returns neither a value nor an error if the value is absent.
func (r *reader) scalar(name string, to appv1.Type, original *gjson.Result) (any, *FieldError) {
	value := *original
	trims := value.Type == gjson.String && (r.event.trims || to != appv1.Type_TYPE_STRING)
	if trims {
		value.Str = strings.TrimSpace(value.Str)
	}
	if value.Type == gjson.Null || trims && value.Str == "" {
		return nil, nil
	}
	converted := convert(&value, to)
	if converted == nil {
		return nil, Misfit(name, wanted[to], value)
	}
	isNewTime := to == appv1.Type_TYPE_TIME && r.mode != lenient
	if isNewTime && IsDateNumber(value, name != "" && name == r.event.EventSpec.Time) {
		return nil, fieldError(name, `%s looks like a date or a count of days, but a number is read as seconds since `+
			`1970; send a text such as "2026-03-04"`, excerpt.Of(value.Raw))
	}
	return converted, nil
}

// Misfit refuses a value that is not of the wanted form.
func Misfit(name, want string, got gjson.Result) *FieldError {
	return fieldError(name, "want %s, got %s", want, excerpt.Of(got.Raw))
}
