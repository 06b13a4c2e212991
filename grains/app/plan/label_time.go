package plan

import (
	"regexp"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
)

// The event of a label has its time in the member at. A sender easily gives it another name, and the label would then
// count from its arrival.

// LabelTimeAlias is the other name that a label's time may have.
const LabelTimeAlias = "time"

var timeName = regexp.MustCompile(
	`(?i:(^|[_-])(at|time|timestamp|datetime|date|ts|created|epoch))$|[a-z](At|Time|Date|Timestamp)$`)

// WithLabelTime returns a new event as it is stored, which for a label has at in place of time. If the label then has
// no time, another member that seems to have one is a fault. It is not read, because it may be the labelled event's.
func (e *Event) WithLabelTime(text string) (stored string, fault *FieldError) {
	if !e.Implicit || len(e.Gives) == 0 || gjson.Get(text, spec.LabelTimeField).String() != "" {
		return text, nil
	}
	labelled := spec.Find(e.file.Events, e.Gives[0].Event)
	stored = text
	gjson.Parse(text).ForEach(func(key, value gjson.Result) bool {
		switch {
		case value.String() == "":
		case key.Str == LabelTimeAlias && !gjson.Get(text, spec.LabelTimeField).Exists():
			stored = text[:key.Index] + strconv.Quote(spec.LabelTimeField) + text[key.Index+len(key.Raw):]
			fault = nil
			return false
		case e.file.Defaults == 0: // the version has accepted such labels
		case key.Str == labelled.Time && spec.Index(e.Fields, key.Str) < 0, timeName.MatchString(key.Str):
			fault = fieldError(spec.LabelTimeField, "is missing, and the member %q is not read in its place; send the "+
				"label's time as %s, or remove that member to count it from its arrival", excerpt.Of(key.Str), spec.LabelTimeField)
		}
		return true
	})
	return stored, fault
}
