package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// NeededModels returns the indexes of the models whose score a rule uses without testing for it.
func (d *Decider) NeededModels(index int) (models []int) {
	condition := d.conditions[index]
	for _, variable := range condition.Uses {
		model := variable - len(d.event.Columns)
		if model >= 0 && model < len(d.Models) && !condition.Tests(variable) {
			models = append(models, model)
		}
	}
	return models
}

// awaitsTraining reports whether the rule with an index needs a learnt model that has no training to serve.
func (d *Decider) awaitsTraining(index int, scores []*appv1.Score) bool {
	return slices.ContainsFunc(d.NeededModels(index), func(m int) bool {
		return d.Models[m].Label != "" && scores[m].Value == nil && scores[m].Training == 0
	})
}

// Optional reports whether the app provides for the absence of a field: it has a default, or an expression tests for
// it. A key is not optional if a feature of its entity would miss the event, unless a feature's condition tests for it.
func (e *Event) Optional(field int) bool {
	for _, t := range e.Targets {
		for _, s := range t.sources {
			if anyTests(field, s.where) {
				return true
			}
		}
	}
	needsKey := func(t *Target) bool { return len(t.sources) > 0 && slices.Contains(t.KeyFields, field) }
	if slices.ContainsFunc(e.Targets, needsKey) {
		return false
	}
	expressions := slices.Clone(e.derived)
	for _, c := range e.computed {
		expressions = append(expressions, c.value)
	}
	for _, l := range e.Gives {
		expressions = append(expressions, l.where, l.value)
	}
	if e.Decider != nil {
		expressions = append(expressions, e.Decider.conditions...)
	}
	return field == e.time || anyTests(field, expressions...) || e.Ranker != nil && e.Ranker.optional(e.Fields[field].Name)
}

// optional includes the id, which is generated, and the category of a current source, which defaults to all.
func (r *Ranker) optional(name string) bool {
	column, ok := r.Shown.fields[name]
	isCategory := slices.ContainsFunc(r.From, func(s RankSource) bool { return s.Index != nil && s.Column == column })
	return name == r.Request.Id ||
		ok && (isCategory || anyTests(column, r.Condition) || anyTests(column, r.Scores...) || r.Shown.Optional(column))
}

func anyTests(column int, expressions ...*rule.Expression) bool {
	return slices.ContainsFunc(expressions, func(e *rule.Expression) bool { return e != nil && e.Tests(column) })
}
