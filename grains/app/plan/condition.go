package plan

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// compile compiles one of the event's expressions.
func (e *Event) compile(text string, variables []rule.Variable) (*rule.Expression, *rule.Fault) {
	expression, fault := rule.NewExpression(text, variables)
	if fault != nil {
		return nil, fault
	}
	e.weight += expression.Weight
	isOtherText := func(i int) bool {
		return i >= len(e.Fields) && i < len(e.Columns) && e.Columns[i].Type == appv1.Type_TYPE_STRING
	}
	if expression.Matches && slices.ContainsFunc(expression.Uses, isOtherText) {
		e.weight += rule.UnknownWeight
	}
	return expression, nil
}

// compileOptional compiles a condition on the event's fields, or returns nil for "".
func (e *Event) compileOptional(text string) (*rule.Expression, *rule.Fault) {
	if text == "" {
		return nil, nil
	}
	return e.compile(text, spec.FieldVariables(e.EventSpec))
}

// Steps estimates the most work of an event's expressions in the turn of its owner.
func (e *Event) Steps(row Row) int64 {
	const decisionBudgets = 4 // computed fields, derived values, live rules and shadow rules
	return rule.EstimateSteps(row, e.weight, int64(decisionBudgets+len(e.Targets)))
}

func (s *source) selects(row Row, budget *rule.Budget) bool {
	if s.where == nil || s.event.Delists(row) { // a delisting has no fields to select it by
		return true
	}
	result, _ := s.where.EvaluateChecked(row, budget)
	return result == true
}

// checkConditions refuses a new event for which a where or the value of a label exceeds a limit or overflows. Neither
// has a place to report that, so the event would be missing from a feature without a trace.
//
// All conditions share one budget here. Any part of them then fits too, as in a delivery or a backfill.
func (e *Event) checkConditions(row Row, now time.Time) *FieldError {
	const reason = "%s %s overflows or exceeds the limits of expressions for this event; send smaller values, or " +
		"simplify the condition"
	row = e.WithTime(row, now.UnixMicro())
	budget := rule.NewBudget(row)
	exceeds := func(condition *rule.Expression) bool {
		if condition == nil {
			return false
		}
		_, exceeded := condition.EvaluateChecked(row, &budget)
		return exceeded
	}
	for _, t := range e.triggers {
		if exceeds(t.where) {
			return fieldError("", reason, "the where of", t.event.Name)
		}
	}
	var buffer keyBuffer
	for _, t := range e.Targets {
		for _, s := range t.sources {
			if s.where != nil && len(t.appendRawKey(buffer[:0], row)) > 0 && exceeds(s.where) {
				return fieldError("", reason, "the where of", s.Entity+"."+s.Features[0])
			}
		}
	}
	for _, s := range e.Claims {
		if exceeds(s.where) {
			return fieldError("", reason, "the where of the alias", s.Field)
		}
	}
	for _, s := range e.Gives {
		if exceeds(s.value) {
			return fieldError("", reason, "the value of the label", s.Name)
		}
		if exceeds(s.where) {
			return fieldError("", reason, "the where of the label", s.Name)
		}
		if s.exceedsAmount(row) {
			return fieldError(e.Fields[s.amount].Name, "the amount of the label %s must be within ±%.0f; use a larger unit",
				s.Name, maxLabelAmount)
		}
	}
	return nil
}
