package plan

import (
	"fmt"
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
// no time, it warns of another member that seems to have one. That may be the labelled event's, so it is not read.
func (e *Event) WithLabelTime(text string) (stored, warning string) {
	if !e.Implicit || len(e.Gives) == 0 || gjson.Get(text, spec.LabelTimeField).String() != "" {
		return text, ""
	}
	labelled := spec.Find(e.file.Events, e.Gives[0].Event)
	stored = text
	gjson.Parse(text).ForEach(func(key, value gjson.Result) bool {
		switch {
		case value.String() == "":
		case key.Str == LabelTimeAlias && !gjson.Get(text, spec.LabelTimeField).Exists():
			stored = text[:key.Index] + strconv.Quote(spec.LabelTimeField) + text[key.Index+len(key.Raw):]
			warning = ""
			return false
		case key.Str == labelled.Time && spec.Index(e.Fields, key.Str) < 0, timeName.MatchString(key.Str):
			warning = fmt.Sprintf("the member %q of %s is not read, so the label counts from its arrival; give its time as %s",
				excerpt.Of(key.Str), e.Name, spec.LabelTimeField)
		}
		return true
	})
	return stored, warning
}
