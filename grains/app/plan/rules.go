package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ruling is the evaluation of an event's live rules, or of all its rules.
type ruling struct {
	*Decider
	// values has the columns, the scores, the lists and the points.
	values Row
	// results has true, false or nil for each rule.
	results []any
	// badKeys has the rules that looked up an unreadable address. They are reported as failed, but keep their result,
	// so that a rule against unlisted addresses still stops the event.
	badKeys []int
}

// applyRules completes a decision, whose outcome a list may have set.
func (d *Decider) applyRules(out *appv1.Decision, values Row, heldOut bool) {
	listed := out.Rule != ""
	both := append(values, make(Row, 1+len(d.Rules))...)
	live := ruling{Decider: d, values: both[:len(values)+1], results: both[len(values)+1:]}
	out.Points, live.badKeys = live.evaluate(func(i int) bool { return !d.Rules[i].Shadow })
	if !listed {
		out.Outcome, out.Rule, out.Holdout = live.choose(heldOut)
	}
	all := live
	if d.shadowed {
		all.results = slices.Clone(live.results)
		out.Shadow = &appv1.Shadow{Outcome: out.Outcome, Rule: out.Rule}
		out.Shadow.Points, all.badKeys = all.evaluate(func(i int) bool {
			return d.Rules[i].Shadow || slices.Contains(d.conditions[i].Uses, len(values))
		})
		if !listed {
			out.Shadow.Outcome, out.Shadow.Rule, _ = all.choose(heldOut)
		}
	}
	for i, r := range d.Rules {
		result, badKeys, matched := live.results[i], live.badKeys, &out.Matched
		if r.Shadow {
			result, badKeys, matched = all.results[i], all.badKeys, &out.Shadow.Matched
		}
		if result == nil || slices.Contains(badKeys, i) {
			out.Failed = append(out.Failed, r.Name)
		}
		if result == nil && d.awaitsTraining(i, out.Scores) {
			out.Untrained = append(out.Untrained, r.Name)
		}
		if result == true {
			*matched = append(*matched, r.Name)
		}
	}
}

// evaluate runs some rules within one budget, first those with points. It returns the total if there are any such.
func (r ruling) evaluate(selects func(index int) bool) (points *int32, badKeys []int) {
	budget := rule.NewBudget(r.values[:len(r.event.Fields)])
	run := func(withPoints bool) {
		for i, declared := range r.Rules {
			if (declared.Then == "") == withPoints && selects(i) {
				r.results[i], _ = r.conditions[i].EvaluateChecked(r.values, &budget)
				if budget.BadKey {
					badKeys = append(badKeys, i)
				}
			}
		}
	}
	if spec.HasPoints(r.DecideSpec) {
		run(true)
		points = new(r.total())
		r.values[len(r.values)-1] = int64(*points)
	}
	run(false)
	return points, badKeys
}

func (r ruling) total() (points int32) {
	for i, declared := range r.Rules {
		if r.results[i] == true {
			points += declared.Points
		}
	}
	return points
}

// first returns the outcome and the name of the first matched rule that has an outcome.
func (r ruling) first() (outcome, name string) {
	for i, declared := range r.Rules {
		if r.results[i] == true && declared.Then != "" {
			return declared.Then, declared.Name
		}
	}
	return r.Otherwise, ""
}

// choose spares an event that is held out the stops of models, unless it would be stopped without them too.
func (r ruling) choose(heldOut bool) (outcome, name string, _ *appv1.Holdout) {
	outcome, name = r.first()
	if !heldOut || !spec.Stops(r.DecideSpec, outcome) {
		return outcome, name, nil
	}
	spared, sparedBy := r.withoutModelStops().first()
	if spec.Stops(r.DecideSpec, spared) {
		return outcome, name, nil
	}
	return spared, sparedBy, &appv1.Holdout{Outcome: outcome, Rule: name, Weight: 1 / r.Holdout}
}

// withoutModelStops evaluates the matched stops and points again, without the scores.
func (r ruling) withoutModelStops() ruling {
	unscored := ruling{Decider: r.Decider, values: slices.Clone(r.values), results: slices.Clone(r.results)}
	scores := unscored.values[len(r.event.Columns):][:len(r.Models)]
	for i := range scores {
		if scores[i] != nil {
			scores[i] = rule.Unusable{}
		}
	}
	unscored.evaluate(func(i int) bool {
		return r.results[i] == true && (r.Rules[i].Then == "" || spec.Stops(r.DecideSpec, r.Rules[i].Then))
	})
	return unscored
}
