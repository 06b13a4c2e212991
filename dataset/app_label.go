package dataset

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/lazyregexp"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Truth is the value of a label in a row.
type Truth byte

// The values of a label.
const (
	Unknown Truth = iota
	False
	True
	// Void replaces Unknown and False if the label that its unless names is true. A file says that a failed payment
	// was no fraud only because it got no chargeback.
	Void
)

// NoLabelIDError refuses a file of labels that has no column for the ids of their events.
type NoLabelIDError struct{ Table *tabular.Table }

func (e *NoLabelIDError) Error() string {
	return "no column for the id of the labelled event; found: " + tabular.List(e.Table.Header)
}

// LabelsOf returns the names of an event's labels. The one that its main model learns is first.
func LabelsOf(e *plan.Event) []string {
	names := spec.Names(e.Labels)
	if e.Decider == nil {
		return names
	}
	for _, shadow := range []bool{false, true} {
		for _, m := range e.Decider.Models {
			if i := slices.Index(names, m.Label); i >= 0 && m.Shadow == shadow {
				names[0], names[i] = names[i], names[0]
				return names
			}
		}
	}
	return names
}

// labelField takes the usual names of a fraud column only for a label about fraud.
func (s *AppSchema) labelField(name string) tabular.Field {
	word := tabular.Normalize(name)
	f := tabular.Field{Name: name, Optional: true,
		Aliases: []string{"is" + word, "has" + word, word + "flag", word + "label"}}
	if fraud := UsualNames("fraud"); slices.Contains(fraud, word) {
		f.Aliases = append(f.Aliases, fraud...)
	}
	if len(s.Labels) == 1 && spec.Index(s.declared.Fields, "label") < 0 {
		f.Aliases = append(f.Aliases, "label")
	}
	return f
}

// withoutLabels drops the fields that read a label's column, through which a decision would see its own label.
func (s *AppSchema) withoutLabels(t *tabular.Table, fields []*appField, labels []*tabular.Column) []*appField {
	return slices.DeleteFunc(fields, func(f *appField) bool {
		if f.column.Name == "" || !slices.ContainsFunc(labels, f.column.Is) {
			return false
		}
		s.Warn(fmt.Sprintf("the column %s is a label, so the events lack the field %s", tabular.Quote(f.column.Name), f.Name))
		t.Columns = slices.DeleteFunc(t.Columns, func(c *tabular.Column) bool { return c == f.column })
		return true
	})
}

func (a *appParser) truths(r *tabular.Row) string {
	truths := make([]byte, len(a.labels))
	for i, c := range a.labels {
		if r.Missing(c) {
			continue
		} else if truths[i] = byte(False); isFraud(r, c) {
			truths[i] = byte(True)
		}
	}
	for _, l := range a.declared.Labels {
		own, unless := slices.Index(a.Labels, l.Name), slices.Index(a.Labels, l.Unless)
		if own >= 0 && unless >= 0 && truths[unless] == byte(True) && truths[own] != byte(True) {
			truths[own] = byte(Void)
		}
	}
	return string(truths)
}

// Truth returns the row's value of the label with an index in [AppSchema.Labels].
func (e AppEvent) Truth(label int) Truth { return Truth(e.truths[label]) }

// deriveID gives a row without an id one that its labels can name. It is the same in every run.
func (a *appParser) deriveID(e *AppEvent) {
	field := spec.Find(a.declared.Fields, a.declared.Id)
	if e.CaseID = e.ID; e.ID != "" || field == nil || !a.labelled {
		return
	}
	sum := xxhash.Sum64(extsort.Record{}.Text(a.Source).Text(e.Owner).Int(e.Time.UnixMicro()).Int(e.Content).
		Int(e.Occurrence))
	e.CaseID = strconv.FormatUint(sum&math.MaxInt64, 10)
	value := e.CaseID
	if field.Type == appv1.Type_TYPE_STRING {
		value = `"` + value + `"`
	}
	e.JSON = WithValue(e.JSON, spec.Paths(field)[0], value)
}

// labelledIDs returns the ids of the events to which a row gives labels.
func labelledIDs(e *plan.Event, json string) (ids string) {
	for _, source := range e.Gives {
		id, _ := source.Read(json, 0)
		ids += "\x00" + id
	}
	return ids
}

// LabelProtocol says when the labels of a file arrive, and which.
type LabelProtocol struct {
	Delay         time.Duration
	PositivesOnly bool
	// Delays has the labels with a delay of their own.
	Delays map[string]time.Duration
}

// failureName matches the usual names of a label that says that a payment did not go through.
var failureName = lazyregexp.MustCompile(`(?i)(^|_)(failed|failure|declined|refused|rejected)($|_)`)

// LabelDelay returns the time from a row to one of its labels. A failure is known at once. Any other label gets the
// protocol's delay, because one that came too early would leak into the features.
func (s *AppSchema) LabelDelay(name string, p LabelProtocol) time.Duration {
	if delay, ok := p.Delays[name]; ok {
		return delay
	}
	for _, l := range s.declared.Labels {
		if l.Unless == name || l.Name == name && l.Fact && failureName.MatchString(name) {
			return 0
		}
	}
	return p.Delay
}

// AppStep is a row of an app, or the arrival of one of its labels.
type AppStep struct {
	AppEvent
	// Label is the name of the label, or "" for the row itself.
	Label string
	Value bool
	At    time.Time
}

// LabelJSON returns the implicit event of the step's label.
func (s AppStep) LabelJSON() string {
	var b strings.Builder
	fmt.Fprintf(&b, `{%q:%s,%q:%t`, spec.LabelIDField, tabular.JSONString(s.CaseID), spec.LabelValueField, s.Value)
	if !s.Time.IsZero() {
		fmt.Fprintf(&b, `,%q:%q`, spec.LabelTimeField, s.At.Format(time.RFC3339Nano))
	}
	fmt.Fprintf(&b, `,%q:true}`, spec.LabelImportedMember)
	return b.String()
}

// LabelSteps returns the labels that a row sends.
func (s *AppSchema) LabelSteps(e AppEvent, p LabelProtocol, now time.Time) (steps []AppStep) {
	for i, name := range s.Labels {
		due := e.Truth(i) == True || e.Truth(i) == False && !p.PositivesOnly
		if due && spec.Index(s.declared.Labels, name) >= 0 {
			steps = append(steps, AppStep{e, name, e.Truth(i) == True, labelTime(e.Time, s.LabelDelay(name, p), now)})
		}
	}
	return steps
}

// Timeline is like [Timeline]. A label precedes the later rows of its own time, because their features count it.
func (s *AppSchema) Timeline(set *Set[AppEvent], p LabelProtocol, now time.Time) iter.Seq2[AppStep, error] {
	steps := stepsOf(set, func(e AppEvent) []AppStep { return []AppStep{{AppEvent: e, At: e.Time}} })
	byDelay := map[time.Duration][]string{}
	for _, name := range s.Labels {
		if delay := s.LabelDelay(name, p); set.Has(name) {
			byDelay[delay] = append(byDelay[delay], name)
		}
	}
	for _, delay := range slices.Sorted(maps.Keys(byDelay)) {
		isOther := func(step AppStep) bool { return !slices.Contains(byDelay[delay], step.Label) }
		labels := stepsOf(set, func(e AppEvent) []AppStep { return slices.DeleteFunc(s.LabelSteps(e, p, now), isOther) })
		steps = interleave(steps, labels, func(label, next AppStep) bool {
			return !label.At.After(next.At) && cmp.Or(label.Time.Compare(next.Time), label.Line-next.Line) < 0
		})
	}
	return steps
}
