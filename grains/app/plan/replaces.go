package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
)

// Subject returns the target that a replacing event describes, and the index of its feature EVENT_delisted. It returns
// nil for other events.
func (e *Event) Subject() (_ *Target, feature int) {
	for _, t := range e.Targets {
		for i, f := range t.Features {
			if spec.IsDelisting(f) && f.Event == e.Name && (f.Role == "" || f.Role == t.Role) {
				return t, i
			}
		}
	}
	return nil, 0
}

// Delisting returns the index of the feature that takes a key out of all rankings, or -1. It is that of the first
// replacing event, the catalogue. The end of another record, such as a sale, only clears its fields.
func (t *Target) Delisting() int { return slices.IndexFunc(t.Features, spec.IsDelisting) }

// Clears reports whether events leave out a field on purpose, to clear it.
func (e *Event) Clears(field int) bool {
	return e.Replaces && field != e.id && field != e.time && !e.namesSubject(field)
}

func (e *Event) namesSubject(field int) bool {
	subject, _ := e.Subject()
	return subject != nil && slices.Contains(subject.KeyFields, field)
}

// Delists reports whether an event ends the record of its key.
func (e *Event) Delists(row Row) bool { return e.Replaces && row[len(e.Fields)-1] == true }

// checkDelisting takes the place of the required fields, because such an event needs only its key.
func (e *Event) checkDelisting(row Row) *FieldError {
	for i, f := range e.Fields {
		if row[i] == nil && e.namesSubject(i) {
			return fieldError(f.Name, "is missing; give the key that is delisted")
		}
	}
	return nil
}
