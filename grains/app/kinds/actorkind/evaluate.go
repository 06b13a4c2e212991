package actorkind

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/script"
	"github.com/granary-dev/granary/internal/excerpt"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// node evaluates the new turns of one node. A replay takes their outcomes from the journal.
type node struct {
	// output, if set, takes what scripts print.
	output   func(actor, text string)
	chains   *chains
	families *families
}

func lookupsOf[E proto.Message](key string, event E) []grains.Lookup {
	lookup := grains.Lookup{Grain: app.RegistryRef(key), MaxAge: app.MaxAge, IgnoreEventTime: true, Required: true}
	if sent, ok := any(event).(interface{ GetChain() *pb.Chain }); ok && sent.GetChain().GetNewVersion() {
		lookup.MaxAge = 0
	}
	return []grains.Lookup{lookup}
}

func (n *node) evaluateCall(r *grains.Reader, s *pb.Actor, e *pb.Call) (*pb.Outcome, error) {
	_, fromGrain := r.Sender()
	o, err := n.run(r, s, invocation{method: e.Method, args: e.Args, chain: e.Chain, fromClient: !fromGrain})
	switch {
	case o.GetStatus() == pb.Status_STATUS_REJECTED && e.Request == 0 && !fromGrain:
		return nil, grains.Reject(o.Text)
	case o.GetBug() && e.Request != 0:
		o.LastId = script.NextID(s.LastId, r.Now()) // for its waiter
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
		chain: n.chains.resume(q.Chain, e.Chain), isThen: true})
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
	chain := &pb.Chain{Lineage: lineageOf(r.Key(), s, e), ClientAt: nameOf(r.Key()), Client: e.Client}
	return n.run(r, s, invocation{method: e.Method, args: e.Args, chain: chain, timer: e})
}

// invocation is what an event asks a script to do.
type invocation struct {
	method, args string
	// chain has no id if the turn starts one.
	chain              *pb.Chain
	fromClient, isThen bool
	// timer is set if the method runs for one.
	timer *pb.Timer
}

// run runs a method. Its only error is that the app is gone.
func (n *node) run(r *grains.Reader, s *pb.Actor, in invocation) (*pb.Outcome, error) {
	appState := grains.Other[*entityv1.App](r, app.RegistryRef(r.Key())).State
	if appState.Active == nil {
		return nil, grains.Reject("the app does not exist")
	}
	t := &turn{node: n, reader: r, state: s, invocation: in,
		scripts: cmp.Or(appState.Active.ScriptsFrom, appState.Active.Number)}
	o := t.run(appState)
	if in.timer != nil {
		o = t.endTimer(o)
	}
	o.Version, o.Runaway, o.Chain = t.scripts, t.runaway != nil, t.nextChain(o)
	if o.Chain != nil {
		o.Chain.NewVersion = r.Now().UnixMicro()-appState.Changed < app.Fence.Microseconds()
	}
	return o, nil
}

// endTimer finds the next run of a schedule. It makes a rejection of any other timer a failure, because that timer
// may have been about to set its successor. Only multiplying stops a schedule, until its dead letter is retried.
func (t *turn) endTimer(o *pb.Outcome) *pb.Outcome {
	schedule, now := t.timer.Schedule, t.reader.Now()
	switch {
	case schedule != nil && !errors.Is(t.runaway, errMultiplying):
		o.NextRun, _ = script.NextRun(schedule, cmp.Or(t.timer.Due, now.UnixMicro()), now) // without one, it ends
	case o.Status == pb.Status_STATUS_REJECTED && (t.timer.Due != 0 || t.timer.Failed): // not the retry of a run
		o = script.Failure(fmt.Sprintf("the timer %s was rejected: %s", excerpt.Of(t.timer.Name), o.Text))
	}
	return o
}

// nextChain returns the chain of the turn's messages, or nil if it needs none.
func (t *turn) nextChain(o *pb.Outcome) *pb.Chain {
	key, in := t.reader.Key(), t.chain
	chain := &pb.Chain{Id: in.GetId(), Lineage: in.GetLineage()}
	newID := func() uint64 { return xxhash.Sum64(fmt.Append(nil, key, t.reader.Seq(), t.reader.Now().UnixMicro())) }
	newRound := chain.Id != 0 && len(t.growth) > 0 && t.node.chains.takesJob(in, key, t.growth)
	chain.ClientAt, chain.Client = t.client(o, newRound)
	for _, timer := range o.Timers {
		if chain.ClientAt == nameOf(key) && timer.Due != 0 && timer.Schedule == nil {
			timer.Client = chain.Client
		}
	}
	switch {
	case newRound:
		chain.Id = chain.Id&^roundMask | newID()&roundMask
	case chain.Id != 0:
	case len(o.Requests)+len(o.Answers) > 0 || chain.Client != 0 && !t.fromClient:
		chain.Id = newID()
	default:
		return nil
	}
	return chain
}

// client returns the waiter of the client whose call the turn is a step of, if it knows one.
func (t *turn) client(o *pb.Outcome, newRound bool) (at string, id int64) {
	self := nameOf(t.reader.Key())
	at, id = t.chain.GetClientAt(), t.chain.GetClient()
	switch {
	case t.fromClient && o.Deferred != 0:
		return self, o.Deferred
	case at == self && FindWaiter(t.state, id) == nil, at != self && newRound: // it has its result, or this is another job
		return "", 0
	}
	return at, id
}
