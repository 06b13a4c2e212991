package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxTriedCounts bounds the values of a count that one decision tries, for a rule such as count == 3.
const maxTriedCounts = 64

// Doubt is the range of a feature's column while some of the events that it may count are undecided.
type Doubt struct {
	Column int
	// Certain counts none of them, and Possible all.
	Certain, Possible any
}

// LiveRulesOn returns the indexes of the live rules that use a column, also through derived values.
func (d *Decider) LiveRulesOn(column int) (rules []int) {
	uses := func(variable int) bool {
		return variable < len(d.event.Columns) && d.event.DependsOn(variable, func(i int) bool { return i == column })
	}
	for i, r := range d.Rules {
		if !r.Shadow && slices.ContainsFunc(d.conditions[i].Uses, uses) {
			rules = append(rules, i)
		}
	}
	return rules
}

// ResultWith evaluates a rule for one value of a numeric column, with all other inputs unknown.
func (d *Decider) ResultWith(index, column int, value int64) any {
	size := len(d.event.Columns) + len(spec.RuleVariables(d.event.file, d.DecideSpec))
	values := slices.Repeat([]any{rule.Unknown{}}, size)
	values[column] = value
	if d.event.Columns[column].Type == appv1.Type_TYPE_DOUBLE {
		values[column] = float64(value)
	}
	return d.conditions[index].Evaluate(values)
}

func (d *Decider) findContested() {
	for _, t := range d.event.Targets {
		for i, f := range t.Features {
			if spec.SelectsDecisions(f) && f.Event == d.Name && d.LiveRulesOn(t.FirstColumn+i) != nil {
				t.Contested = append(t.Contested, i)
			}
		}
	}
}

// IsLimit reports whether the feature with an index must count concurrent events, as that of a limit does.
func (t *Target) IsLimit(i int) bool { return t.Guards(i) || slices.Contains(t.Contested, i) }

// HasLimit reports whether [Target.IsLimit] is true of any feature.
func (t *Target) HasLimit() bool { return t.HasGuard() || t.Contested != nil }

// MayBeContested reports whether a decision can depend on a concurrent one of another owner.
func (e *Event) MayBeContested() bool {
	return slices.ContainsFunc(e.Targets, func(t *Target) bool {
		return t.Contested != nil && t.StaleMicros == 0 && slices.Index(e.owners, t) != 0
	})
}

// InDoubt reports whether other values of some columns would change a decision.
func (d *Decider) InDoubt(in Input, decision *appv1.Decision, doubts []Doubt) bool {
	if len(doubts) == 0 {
		return false
	}
	all := [2]Row{slices.Clone(in.Row), slices.Clone(in.Row)}
	for _, doubt := range doubts {
		f := d.event.FeatureAt(doubt.Column)
		all[0][doubt.Column], all[1][doubt.Column] = doubt.Certain, doubt.Possible
		row := slices.Clone(in.Row)
		for _, value := range doubt.values(f) {
			row[doubt.Column] = value
			if d.differsWith(row, in, decision) {
				return true
			}
		}
	}
	return len(doubts) > 1 && (d.differsWith(all[0], in, decision) || d.differsWith(all[1], in, decision))
}

func (d Doubt) values(f *appv1.Feature) []any {
	values := []any{d.Certain, d.Possible}
	if f.Aggregate != appv1.Aggregate_AGGREGATE_COUNT && f.Aggregate != appv1.Aggregate_AGGREGATE_DISTINCT {
		return values
	}
	low, _ := d.Certain.(int64)
	high, _ := d.Possible.(int64)
	for n := low + 1; n < min(high, low+maxTriedCounts); n++ {
		values = append(values, n)
	}
	return values
}

// differsWith decides on another row with the same scores. It overwrites the row's derived values.
func (d *Decider) differsWith(row Row, in Input, decision *appv1.Decision) bool {
	lists, precisions := in.Lists.Fresh(), slices.Clone(in.Precisions)
	d.event.DeriveWith(row, precisions, lists)
	tables := lists.Values(d.event.file)
	buffer := rows.Get().(*Row)
	defer rows.Put(buffer)
	values := usable(buffer, row, precisions, len(in.Models)+len(tables)+1+len(d.Rules))
	for _, score := range decision.Scores {
		values = append(values, nil)
		if score.Value != nil {
			values[len(values)-1] = *score.Value
		}
	}
	other := &appv1.Decision{Scores: decision.Scores}
	d.applyLists(other, row, lists)
	d.applyRules(other, append(values, tables...), d.holdsOut(in))
	ruleDiffers := other.Rule != decision.Rule && !decision.Stopped // a flood of certain stops must not queue
	return other.Outcome != decision.Outcome || ruleDiffers || d.countsDiffer(other, decision)
}

// countsDiffer reports whether a feature counts a rule that only one of two decisions has matched.
func (d *Decider) countsDiffer(a, b *appv1.Decision) bool {
	differs := func(f *appv1.Feature) bool {
		return f.Event == d.Name && slices.Contains(a.Matched, f.Rule) != slices.Contains(b.Matched, f.Rule)
	}
	return slices.ContainsFunc(d.event.Targets, func(t *Target) bool { return slices.ContainsFunc(t.Features, differs) })
}
