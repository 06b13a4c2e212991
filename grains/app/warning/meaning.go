package warning

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Stored is a stored event.
type Stored struct {
	JSON    string
	History bool
}

// Sampler returns some recent events of a type.
type Sampler func(event string) ([]Stored, error)

// OfMeaning describes what a version refuses or computes differently, although its file need not say so. With new
// defaults, each difference is a harm. Otherwise a stricter field is only one if it refuses a recent event.
func OfMeaning(before, after *plan.Version, recent Sampler) (harms, warnings []string) {
	harms = slices.Concat(sumHarms(before, after), definitionHarms(before, after))
	for _, event := range after.Events {
		checks := newChecks(before.Event(event.Name), event)
		if len(checks) == 0 {
			continue
		}
		sample, err := recent(event.Name)
		for _, c := range checks {
			n := c.count(sample)
			text := fmt.Sprintf("%s; this %s %d of %d recent events", c.text, c.verb, n, len(sample))
			switch {
			case err != nil && len(sample) == 0:
				harms = append(harms, c.text+"; the recent events could not be read")
			case n > 0, (c.refuses() || c.isDefault) && hasNewDefaults(before, after):
				harms = append(harms, text)
			case c.refuses():
				warnings = append(warnings, text)
			}
		}
	}
	return harms, warnings
}

func hasNewDefaults(before, after *plan.Version) bool {
	return before.Spec.Defaults < after.Spec.Defaults
}

func hasNewEdition(before, after *plan.Version) bool {
	return before.Spec.Edition < 2 && after.Spec.Edition >= 2
}

func sumHarms(before, after *plan.Version) (harms texts) {
	var sums []string
	for _, entity := range after.Entities {
		old := plan.FindByGrainName(before.Spec.Entities, entity.GrainName())
		for _, f := range entity.Features {
			if f.Aggregate == appv1.Aggregate_AGGREGATE_SUM && spec.Index(old.GetFeatures(), f.Name) >= 0 {
				sums = append(sums, entity.Name+"."+f.Name)
			}
		}
	}
	if sums != nil && hasNewEdition(before, after) {
		harms.add("a sum of no events becomes 0 instead of null, in %s", excerpt.List(sums, maxNames))
	}
	return harms
}

// definitionHarms finds what the parser reads differently. In an edited file, only divisions and labels are suspect.
func definitionHarms(before, after *plan.Version) (harms texts) {
	earlier := plan.Changes(nil, plan.Resolution{Version: before.Version})
	for _, c := range plan.Changes(before.Spec, plan.Resolution{Version: after.Version}) {
		truncated := func(old *appv1.Change) bool { // a real quotient of integers is stored as double(a) / b
			return old.Item == c.Item && old.Name == c.Name && strings.Contains(old.Detail, " / ") &&
				strings.Count(old.Detail, "double(") < strings.Count(c.Detail, "double(")
		}
		switch {
		case hasNewEdition(before, after) && slices.ContainsFunc(earlier, truncated):
			harms.add("in the %s %s, dividing integers no longer truncates, so 1 / 2 becomes 0.5 instead of 0", c.Item, c.Name)
		case c.Item == "event": // only its store has a new default, which has a check
		case hasNewDefaults(before, after) && c.Action == "change" && (before.Source == after.Source || c.Item == "label"):
			harms.add("with the new defaults, the %s %s is read as {%s}", c.Item, c.Name, c.Detail)
		}
	}
	return harms
}

const wouldRefuse, wouldChange = "would have refused", "would have changed"

// check is a difference in how a version reads one type of event.
type check struct {
	text, verb string
	affects    func(Stored) bool
	// isDefault says that it is a harm with new defaults even if it affects no recent event.
	isDefault bool
}

func (c check) refuses() bool { return c.verb == wouldRefuse }

func (c check) count(sample []Stored) (n int) {
	for _, e := range sample {
		if c.affects(e) {
			n++
		}
	}
	return n
}

// newChecks compares two versions of a type of event. The old one is nil for a new type.
func newChecks(old, e *plan.Event) (checks []check) {
	if old == nil || e.Timer != nil || e.ShownBy != "" {
		return nil
	}
	if e.StoreDeclared && !old.StoreDeclared {
		checks = append(checks, storeCheck(e))
	}
	for i, f := range e.Fields {
		if f.Origin != 0 { // the parent checks it
			continue
		}
		before := spec.Index(old.Fields, f.Name)
		checks = append(checks, field{
			name: e.Name + "." + f.Name, now: f, was: spec.Find(old.Fields, f.Name), trims: e.Trims() && !old.Trims(),
			oldValues: func(s Stored) []any { return []any{old.Read(s.JSON)[before]} },
			values: func(s Stored) []any {
				row := e.Read(s.JSON)
				if row[i] == nil && e.Delists(row) { // it needs only its key
					return nil
				}
				return []any{row[i]}
			},
		}.checks()...)
	}
	return checks
}

// field is a field of an event, or a member of the objects in a list, in two versions.
type field struct {
	name string
	// was is nil for a new field.
	now, was *appv1.Field
	// trims says that only the new version trims texts.
	trims bool
	// values and oldValues read an event as each version does. A member has one value, or nil, for each object.
	values, oldValues func(Stored) []any
}

func (f field) checks() (checks []check) {
	if f.now.Required && !f.was.GetRequired() {
		checks = append(checks, check{text: f.name + " becomes required" + because(f.now.RequiredBy, "reads"),
			verb: wouldRefuse, affects: func(s Stored) bool { return slices.Contains(f.values(s), nil) }})
	}
	if f.now.SummedBy != "" && f.was.GetSummedBy() == "" {
		text := f.name + " may no longer be negative without signed: true" + because(f.now.SummedBy, "sums")
		checks = append(checks, check{text: text, verb: wouldRefuse,
			affects: func(s Stored) bool { return !s.History && slices.ContainsFunc(flatten(f.values(s)), isNegative) }})
	}
	hasTexts := f.was.GetType() == appv1.Type_TYPE_STRING || f.was.GetElement() == appv1.Type_TYPE_STRING
	if f.trims && hasTexts && f.was.Value == "" {
		checks = append(checks, check{text: f.name + " is trimmed, and is absent if it is empty", verb: wouldChange,
			affects: func(s Stored) bool { return slices.ContainsFunc(flatten(f.oldValues(s)), isUntrimmed) }})
	}
	for _, m := range f.now.Members {
		checks = append(checks, field{f.name + "." + m.Name, m, spec.Find(f.was.GetMembers(), m.Name), f.trims,
			memberOf(f.values, m.Name), memberOf(f.oldValues, m.Name)}.checks()...)
	}
	return checks
}

func memberOf(lists func(Stored) []any, name string) func(Stored) []any {
	return func(s Stored) (values []any) {
		for _, element := range flatten(lists(s)) {
			object, _ := element.(map[string]any)
			values = append(values, object[name])
		}
		return values
	}
}

// flatten replaces each list with its elements, and drops nulls.
func flatten(values []any) (flat []any) {
	for _, v := range values {
		flat = append(flat, plan.ElementsOf(v)...)
	}
	return flat
}

func isNegative(value any) bool { return plan.InputOf(value, nil) < 0 }

func isUntrimmed(value any) bool {
	text, ok := value.(string)
	return ok && (text == "" || text != strings.TrimSpace(text))
}

func because(rule, verb string) string {
	if rule == "" {
		return ""
	}
	return fmt.Sprintf(", because the rule %s %s it", rule, verb)
}
