package plan

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
)

// The search for the events in an envelope covers this many levels and arrays.
const envelopeDepth, envelopeArrays = 2, 8

// checkEnvelope refuses a batch that is wrapped in an object. If the wrapper has a member such as id or type, it would
// pass as one event, and those in it would be lost.
func (e *Event) checkEnvelope(object gjson.Result, row Row) *FieldError {
	if e.Ranker != nil || !slices.Contains(row, nil) || !strings.Contains(object.Raw, "[") {
		return nil
	}
	for _, array := range e.unreadArrays(nil, object, nil) {
		if e.isWrapped(e.Read(array.first.Raw), row) {
			return fieldError("", "the object looks like a batch with its events in %s; send that array, or post to a "+
				"source with each: %[1]s", excerpt.Of(spec.JoinPath(array.path)))
		}
	}
	return nil
}

type unreadArray struct {
	path  []string
	first gjson.Result
}

// unreadArrays appends the arrays of objects that no field reads.
func (e *Event) unreadArrays(found []unreadArray, object gjson.Result, prefix []string) []unreadArray {
	for key, value := range object.ForEach {
		if value.Type != gjson.JSON || len(found) == envelopeArrays {
			continue
		}
		path := append(slices.Clip(prefix), key.Str)
		if value.IsObject() && len(path) < envelopeDepth {
			found = e.unreadArrays(found, value, path)
		} else if value.IsArray() && !e.reads(path) && value.Get("0").IsObject() {
			found = append(found, unreadArray{path, value.Get("0")})
		}
	}
	return found
}

// isWrapped reports whether an element fits the event better than the object around it. A line of an order does not.
func (e *Event) isWrapped(element, outer Row) bool {
	hasKey, addsKey := false, false
	for _, t := range e.Targets {
		hasKey = hasKey || t.GrainKey(outer) != ""
		addsKey = addsKey || t.GrainKey(element) != "" && t.GrainKey(outer) == ""
	}
	for _, field := range e.idFields() {
		hasKey = hasKey || outer[field] != nil
		addsKey = addsKey || element[field] != nil && outer[field] == nil
	}
	addsID := e.ID(element) != "" && e.ID(outer) == ""
	return addsKey && !hasKey || (addsKey || addsID) && e.countValues(element) > e.countValues(outer)
}

func (e *Event) countValues(row Row) (n int) {
	for i, value := range row {
		if value != nil && e.IsRead(i) {
			n++
		}
	}
	return n
}
