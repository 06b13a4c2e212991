package plan

import (
	"cmp"
	"fmt"

	"github.com/tidwall/gjson"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// array reads a list field. It leaves out absent elements. If one does not fit, a lenient reader takes the whole list
// as absent, because a rule would take the rest for complete.
func (r *reader) array(f *appv1.Field, value gjson.Result) (any, *FieldError) {
	list := []any{}
	for i, raw := range value.Array() {
		element, fault := r.element(f, raw)
		if fault != nil {
			return nil, fieldError(f.Name, "element %d: %v", i, fault)
		}
		if element != nil {
			list = append(list, element)
		}
	}
	return list, nil
}

func (r *reader) element(f *appv1.Field, value gjson.Result) (any, *FieldError) {
	if len(f.Members) == 0 || value.Type == gjson.Null {
		return r.scalar("", f.Element, &value)
	}
	if !value.IsObject() {
		return nil, Misfit("", fmt.Sprintf("an object such as {%q: ...}", f.Members[0].Name), value)
	}
	row, fault := r.event.objects[f.Name].read(nil, value, r.mode)
	object := make(map[string]any, len(row))
	for i, member := range f.Members {
		if row[i] != nil {
			object[member.Name] = row[i]
		} else if member.Required && r.mode != lenient {
			fault = cmp.Or(fault, absent(member))
		}
	}
	return object, fault
}

// objectReaders returns, for each list of objects, an event that has their members as its fields.
func objectReaders(fields []*appv1.Field, trims bool) map[string]*Event {
	readers := map[string]*Event{}
	for _, f := range fields {
		if len(f.Members) > 0 {
			readers[f.Name] = &Event{EventSpec: &appv1.EventSpec{Fields: f.Members}, members: membersOf(f.Members),
				trims: trims}
		}
	}
	return readers
}
