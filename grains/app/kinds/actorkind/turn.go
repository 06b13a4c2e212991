package actorkind

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/script"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// turn is the [script.Host] of one run.
type turn struct {
	invocation
	node    *node
	reader  *grains.Reader
	state   *pb.Actor
	version *plan.Version
	// scripts is the version whose scripts run.
	scripts uint32
	// runaway is the limit of a chain or family that has stopped the turn, if one has.
	runaway error
	// growth is that of a successful run.
	growth map[string]int64
}

// run turns even a panic into an outcome, so that the failure is counted and reported.
func (t *turn) run(app *entityv1.App) (o *pb.Outcome) {
	defer func() {
		if p := recover(); p != nil {
			o = script.Bug(fmt.Sprintf("%s: internal error: %v", excerpt.Of(t.method), p))
		}
	}()
	compiled, err := plan.Of(app)
	if err != nil {
		return script.Bug(err.Error())
	}
	t.version = compiled.Active
	_, name, key := SplitKey(t.reader.Key())
	declared := spec.Find(t.version.Actors, name)
	if declared == nil {
		return script.Bug("the app no longer has the actor " + name)
	}
	program, err := declared.Program()
	if err != nil {
		return script.Bug(err.Error())
	}
	arguments, err := document.Decode(t.args)
	if err != nil {
		return script.Bug(fmt.Sprintf("%s: the arguments of %s: %v", declared.File, t.method, err))
	}
	if t.state.State == nil && t.admitFamily(1) != nil {
		return script.Failure(t.runaway.Error())
	}
	call := &script.Turn{Host: t, Actor: name, Key: key, Now: t.reader.Now(), Method: t.method, IsThen: t.isThen,
		Args: arguments, State: t.state.State, Defaults: declared.Defaults, LastID: t.state.LastId,
		Script: t.state.Script}
	result := t.runWithinChain(program, call)
	err = cmp.Or(checkLimits(t.state, result, t.reader.Now()), checkCanceled(t.state, result.Outcome))
	if err != nil {
		failure := program.FailureOf(t.method, err)
		failure.Bug = result.Migrated // the migration may be the cause
		return failure
	}
	t.growth = result.Members
	return result.Outcome
}

func (t *turn) admitFamily(births int) error {
	t.runaway = t.node.families.admit(t.chain.GetLineage(), t.scripts, births, t.reader.Now())
	return t.runaway
}

// runWithinChain lets a chain that has used its steps go on with short turns, such as those that undo a step.
func (t *turn) runWithinChain(program *script.Program, call *script.Turn) script.Result {
	if t.node.chains.spend(t.chain, spending{}).steps > MaxChainSteps {
		call.Withheld = script.MaxSteps - shortTurn
	}
	result := program.Run(call)
	switch {
	case call.Withheld > 0 && result.Steps > script.MaxSteps:
		t.runaway = errTooManySteps
		result = script.Result{Outcome: program.FailureOf(call.Method, errTooManySteps)}
	case result.Steps > shortTurn:
		t.node.chains.spend(t.chain, spending{steps: min(result.Steps, script.MaxSteps) - call.Withheld})
	}
	if len(result.Requests) > 0 {
		t.node.chains.spend(t.chain, spending{bytes: result.SizeVT()})
	}
	return result
}

func (t *turn) CheckActor(name string) error {
	actor, key, _ := strings.Cut(name, "/")
	if spec.Find(t.version.Actors, actor) == nil {
		return errors.New(spelling.Unknown("actor", actor, spec.Names(t.version.Actors)))
	}
	return plan.CheckActorKey(t.version.Spec.App, actor, key)
}

func (t *turn) CheckEvent(name string) error {
	event := t.version.Event(name)
	switch {
	case event == nil:
		return errors.New(spelling.Unknown("event", name, spec.Names(t.version.Events)))
	case event.Parent != "":
		return errors.New(spec.WhyNotSent(event.EventSpec))
	}
	return nil
}

func (t *turn) Endpoint(name string) (*appv1.EndpointSpec, error) {
	endpoint := spec.Find(t.version.Spec.Endpoints, name)
	if endpoint == nil {
		return nil, errors.New(spelling.Unknown("endpoint", name, spec.Names(t.version.Spec.Endpoints)))
	}
	return endpoint, nil
}

func (t *turn) AdmitCall() error {
	if t.admitFamily(0) == nil {
		t.runaway = t.node.chains.spend(t.chain, spending{calls: 1}).checkCall()
	}
	return t.runaway
}

func (t *turn) Print(text string) {
	if t.node.output != nil {
		t.node.output(nameOf(t.reader.Key()), text)
	}
}
