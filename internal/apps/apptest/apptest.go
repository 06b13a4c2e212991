// Package apptest runs the tests of an app file in memory, with the code that reads, counts and decides on live events.
//
// Invariant: a test gets the decisions that a healthy cluster gives to the same events, sent one by one with wait=all.
package apptest

import (
	"context"

	"github.com/granary-dev/granary/internal/apps/appjson"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// Result is the result of one test. A test ends at its first failure, because later steps build on that one.
type Result struct {
	Name   string `json:"name"`
	Line   int    `json:"line"`
	Passed bool   `json:"passed"`
	// Repetition is the number of the event that failed within a step with repeat.
	Repetition  int          `json:"repetition,omitempty"`
	Differences []Difference `json:"differences,omitempty"`
	// Actual has all the values that the failed step gave.
	Actual appjson.Object `json:"actual,omitempty"`
}

// Run runs a test on an empty app, whose imported models are given by digest. It fails only if ctx ends.
func Run(ctx context.Context, app *plan.App, models map[string]*treesv1.Ensemble, e spec.Example) (Result, error) {
	m := newMemory(app, models)
	m.ReplaysLate = true
	for _, step := range e.Steps {
		for n := 1; n <= max(1, step.Repeat); n++ {
			if ctx.Err() != nil {
				return Result{}, ctx.Err()
			}
			got := m.do(&step, n)
			differences := got.compare(&step)
			if len(differences) > 0 {
				return Result{Name: e.Name, Line: e.Line, Repetition: min(n, step.Repeat), Differences: differences,
					Actual: got.object()}, nil
			}
		}
	}
	return Result{Name: e.Name, Line: e.Line, Passed: true}, nil
}

func (m *memory) do(step *spec.Step, n int) response {
	switch step.Action {
	case spec.ActionSend:
		at, json := step.Event(n)
		m.advanceToEvent(at)
		return m.send(m.app.Event(step.Name), json, step.Scores)
	case spec.ActionRank:
		at, json := step.Event(n)
		m.advanceToEvent(at)
		return m.rank(m.app.Event(step.Name), json)
	case spec.ActionGet:
		m.advance(step.At.UnixMicro())
		return m.get(m.app.Active.Entity(step.Name), step.Key)
	case spec.ActionFired:
		m.advance(step.At.UnixMicro())
		return m.takeFired(step.Name)
	case spec.ActionList:
		return response{refusal: m.lists.Set(spec.Find(m.app.Active.Spec.Lists, step.Name), step.Entries)}
	}
	return response{refusal: m.setListed(step.Name, step.Key, step.Action == spec.ActionBlock)}
}
