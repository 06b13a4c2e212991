// Package apptest runs the tests of an app file on the services and kinds of a node, over one shard in memory.
//
// Invariant: a test gets the decisions that a healthy cluster gives to the same events, sent one by one with wait=all.
package apptest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cluster/replication/memshard"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
	// Printed has the first lines that the scripts have printed, and Unprinted counts the others.
	Printed   []Printed `json:"printed,omitempty"`
	Unprinted int       `json:"unprinted,omitempty"`
}

// Run runs a test on an empty app, whose imported models are given by digest. An error means that it has no result.
func Run(ctx context.Context, file *appv1.Spec, models map[string]*treesv1.Ensemble, e spec.Example) (Result, error) {
	n, err := start(ctx, file, models)
	if err != nil {
		return Result{}, err
	}
	result, err := n.run(ctx, e)
	return result, errors.Join(err, n.shard.Close())
}

func (n *node) run(ctx context.Context, e spec.Example) (Result, error) {
	result, err := n.runSteps(ctx, e.Steps)
	if err != nil {
		return Result{}, err
	}
	result.Name, result.Line = e.Name, e.Line
	result.Printed, result.Unprinted = n.scripts.printed, n.scripts.unprinted
	return result, nil
}

func (n *node) runSteps(ctx context.Context, steps []spec.Step) (Result, error) {
	for _, step := range steps {
		n.scripts.step = &step
		for i := 1; i <= max(1, step.Repeat); i++ {
			got, err := n.do(ctx, &step, i)
			if n.scripts.deadLetter != nil {
				unexpected := spec.Step{Line: step.Line, Column: step.Column, Repeat: step.Repeat}
				return judge(&unexpected, i, response{failure: n.scripts.deadLetter}), nil
			}
			if err != nil {
				got.refusal = refusalIn(err)
			}
			if err != nil && got.refusal == nil {
				return Result{}, n.failure(ctx, &step, err)
			}
			result := n.judgeAnswers()
			if result.Passed && !got.pending {
				result = judge(&step, i, got)
			}
			if !result.Passed {
				return result, nil
			}
		}
	}
	return n.judgeUnanswered(), nil
}

func judge(step *spec.Step, repetition int, got response) Result {
	differences := got.compare(step)
	if len(differences) == 0 {
		return Result{Passed: true}
	}
	return Result{Repetition: min(repetition, step.Repeat), Differences: differences, Actual: got.object()}
}

// failure prefers the cause of an error to the advice that services give to their clients.
func (n *node) failure(ctx context.Context, step *spec.Step, err error) error {
	err = cmp.Or(ctx.Err(), n.shard.Err(), err)
	if errors.Is(err, memshard.ErrFull) {
		err = fmt.Errorf("the test has stored more than %d MiB; send fewer or smaller events", maxJournalBytes>>20)
	}
	return fmt.Errorf("line %d: %w", step.Line, err)
}

// do runs one repetition of a step.
func (n *node) do(ctx context.Context, step *spec.Step, repetition int) (response, error) {
	switch step.Action {
	case spec.ActionList:
		return response{}, n.replaceList(ctx, step)
	case spec.ActionBlock:
		return response{}, n.changeLists(ctx, step, appv1.ListAction_LIST_ACTION_BLOCK)
	case spec.ActionAllow:
		return response{}, n.changeLists(ctx, step, appv1.ListAction_LIST_ACTION_ALLOW)
	}
	at, json := step.Event(repetition)
	err := n.advance(ctx, at)
	if err != nil {
		return response{}, err
	}
	err = n.setScores(ctx, step.Scores, step.Scores)
	if err != nil {
		return response{}, err
	}
	r, err := n.act(ctx, step, repetition, json)
	return r, cmp.Or(n.dispatch(ctx), n.setScores(ctx, step.Scores, nil), err)
}

// act runs a step whose time has come.
func (n *node) act(ctx context.Context, step *spec.Step, repetition int, json string) (response, error) {
	switch step.Action {
	case spec.ActionSend:
		return n.send(ctx, n.app.Event(step.Name), json)
	case spec.ActionRank:
		return n.rank(ctx, n.app.Event(step.Name), json)
	case spec.ActionCall:
		return n.call(ctx, step, repetition, json)
	case spec.ActionRespond:
		return n.respond(ctx, step, repetition, json)
	case spec.ActionWait:
		return response{}, nil
	}
	// Only a read sees the timers of its own time, because an event may still cancel them.
	err := n.fireTimers(ctx)
	if err != nil {
		return response{}, err
	}
	if step.Action == spec.ActionFired {
		return n.takeFired(step.Name), nil
	}
	if spec.Find(n.app.Active.Actors, step.Name) != nil {
		return n.getState(ctx, step)
	}
	return n.get(ctx, step)
}
