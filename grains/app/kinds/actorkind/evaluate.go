package actorkind

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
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

// outcomeMargin leaves room for the fields that an outcome gets after its check.
const outcomeMargin = 1 << 10

// node evaluates the turns of one node.
type node struct {
	// output, if set, takes what scripts print.
	output func(actor, text string)
	chains chains
}

func lookupsOf[E proto.Message](key string, event E) []grains.Lookup {
	lookup := grains.Lookup{Grain: app.RegistryRef(key), MaxAge: app.MaxAge, IgnoreEventTime: true, Required: true}
	if sent, ok := any(event).(interface{ GetChain() *pb.Chain }); ok && sent.GetChain().GetNewVersion() {
		lookup.MaxAge = 0
	}
	return []grains.Lookup{lookup}
}

func (n *node) evaluateCall(r *grains.Reader, s *pb.Actor, e *pb.Call) (*pb.Outcome, error) {
	o, err := n.run(r, s, invocation{method: e.Method, args: e.Args, chain: e.Chain})
	if o.GetStatus() == pb.Status_STATUS_REJECTED && e.Request == 0 {
		return nil, grains.Reject(o.Text)
	}
	return o, err
}

func (n *node) evaluateResult(r *grains.Reader, s *pb.Actor, e *pb.Result) (*pb.Outcome, error) {
	i, found := findID(s.Requests, e.Request)
	switch unawaited := e.Outbound != nil && e.Outbound.Then == ""; {
	case unawaited && e.Status != pb.Status_STATUS_UNSPECIFIED && r.Seq() > 1: // also after ctx.delete
		return script.Failure(Destination(e.Outbound) + ": " + e.Text), nil
	case unawaited, !found:
		return &pb.Outcome{Status: pb.Status_STATUS_DROPPED}, nil
	}
	q := s.Requests[i]
	o, err := n.run(r, s, invocation{method: q.Then, args: script.ResultArguments(q.Keep, e),
		chain: e.Chain, isThen: true})
	if err != nil {
		return nil, err
	}
	o.Method = q.Then
	return o, nil
}

func (n *node) evaluateTimer(r *grains.Reader, s *pb.Actor, e *pb.Timer) (*pb.Outcome, error) {
	if !hasTimer(s, e) {
		return &pb.Outcome{Status: pb.Status_STATUS_DROPPED}, nil
	}
	return n.run(r, s, invocation{method: e.Method, args: e.Args})
}

func (n *node) evaluateFailed(r *grains.Reader, s *pb.Actor, e *pb.Failed) (*pb.Outcome, error) {
	if !r.Retried() {
		return nil, errors.New(e.Reason)
	}
	if e.Outbound != nil {
		return &pb.Outcome{}, nil
	}
	if e.Timer != nil && !hasTimer(s, e.Timer) {
		return nil, grains.Reject("the timer has been canceled or replaced since")
	}
	o, err := n.run(r, s, invocation{method: e.Method, args: e.Args})
	switch o.GetStatus() {
	case pb.Status_STATUS_REJECTED:
		return nil, grains.Reject(o.Text)
	case pb.Status_STATUS_FAILED:
		return nil, errors.New(o.Text)
	}
	return o, err
}

// invocation is what an event asks a script to do.
type invocation struct {
	method, args string
	// chain has no id if the turn starts one.
	chain  *pb.Chain
	isThen bool
}

// run runs a method. Its only error is that the app is gone.
func (n *node) run(r *grains.Reader, s *pb.Actor, in invocation) (*pb.Outcome, error) {
	appState := grains.Other[*entityv1.App](r, app.RegistryRef(r.Key())).State
	if appState.Active == nil {
		return nil, grains.Reject("the app does not exist")
	}
	t := &turn{node: n, reader: r, state: s, invocation: in}
	o := t.run(appState)
	o.Version, o.Runaway = cmp.Or(appState.Active.ScriptsFrom, appState.Active.Number), t.runaway
	if in.chain.GetId() == 0 && len(o.Requests)+len(o.Answers) == 0 {
		return o, nil
	}
	age := r.Now().UnixMicro() - appState.Changed
	o.Chain = &pb.Chain{Id: in.chain.GetId(), NewVersion: age < app.Fence.Microseconds()}
	if o.Chain.Id == 0 {
		o.Chain.Id = xxhash.Sum64(fmt.Append(nil, r.Key(), r.Seq(), r.Now().UnixMicro()))
	}
	return o, nil
}

// turn is the [script.Host] of one run.
type turn struct {
	invocation
	node    *node
	reader  *grains.Reader
	state   *pb.Actor
	version *plan.Version
	runaway bool
}

// run turns even a panic into an outcome, because a dead letter would leave the caller waiting.
func (t *turn) run(app *entityv1.App) (o *pb.Outcome) {
	defer func() {
		if p := recover(); p != nil {
			o = script.Failure(fmt.Sprintf("%s: internal error: %v", excerpt.Of(t.method), p))
		}
	}()
	compiled, err := plan.Of(app)
	if err != nil {
		return script.Failure(err.Error())
	}
	t.version = compiled.Active
	_, name, key := SplitKey(t.reader.Key())
	declared := spec.Find(t.version.Actors, name)
	if declared == nil {
		return script.Failure("the app no longer has the actor " + name)
	}
	program, err := declared.Program()
	if err != nil {
		return script.Failure(err.Error())
	}
	arguments, err := document.Decode(t.args)
	if err != nil {
		return script.Failure(fmt.Sprintf("%s: the arguments of %s: %v", declared.File, t.method, err))
	}
	result := t.runWithinChain(program, &script.Turn{Host: t, Actor: name, Key: key, Now: t.reader.Now(),
		Method: t.method, IsThen: t.isThen,
		Args: arguments, State: t.state.State, Defaults: declared.Defaults, LastID: t.state.LastId})
	err = checkLimits(t.state, result, t.reader.Now())
	if err != nil {
		return program.FailureOf(t.method, err)
	}
	return result.Outcome
}

// runWithinChain lets a chain that has used its steps go on with short turns, such as those that undo a step.
func (t *turn) runWithinChain(program *script.Program, call *script.Turn) script.Result {
	if t.node.chains.spend(t.chain, spending{}).steps > MaxChainSteps {
		call.Withheld = script.MaxSteps - shortTurn
	}
	result := program.Run(call)
	switch {
	case call.Withheld > 0 && result.Steps > script.MaxSteps:
		t.runaway = true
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
	err := t.node.chains.spend(t.chain, spending{calls: 1}).checkCall()
	t.runaway = err != nil
	return err
}

func (t *turn) Print(text string) {
	if t.node.output != nil {
		_, name, _ := strings.Cut(t.reader.Key(), "/")
		t.node.output(name, text)
	}
}

// checkLimits precedes the checks of the engine, whose dead letter could not tell the caller.
func checkLimits(s *pb.Actor, r script.Result, now time.Time) error {
	if size := r.SizeVT(); size > grains.MaxValueBytes-outcomeMargin {
		return fmt.Errorf("the turn's changes, result and messages take %d KiB; at most %d KiB are allowed", size>>10,
			(grains.MaxValueBytes-outcomeMargin)>>10)
	}
	if r.Deleted {
		return nil
	}
	growth, timers, requests := r.Growth, len(s.Timers), len(s.Requests)
	for _, timer := range r.Timers {
		if i, found := findTimer(s, timer.Name); found {
			growth, timers = growth-timerBytes(s.Timers[i]), timers-1
		}
		if timer.Due != 0 {
			growth, timers = growth+timerBytes(timer), timers+1
		}
	}
	for _, q := range r.Requests {
		if q.Id != 0 {
			growth, requests = growth+requestBytes(pending(q)), requests+1
		}
	}
	switch {
	case growth > 0 && s.Bytes+growth > MaxStateBytes:
		return fmt.Errorf("the state would take more than %d MiB; spread it over several actors", MaxStateBytes>>20)
	case timers > max(MaxPending, len(s.Timers)) && timers-failedTimers(s) > MaxPending:
		return fmt.Errorf("the actor would have more than %d timers", MaxPending)
	case requests > max(MaxPending, len(s.Requests)):
		return fmt.Errorf("the actor would wait for more than %d results", MaxPending)
	case r.Deferred != 0 && len(s.Waiters) >= MaxPending && !slices.ContainsFunc(s.Waiters, expiredAt(now)):
		return fmt.Errorf("more than %d callers would wait for the actor", MaxPending)
	}
	return nil
}
