// Package replica manages a node's replicas: their queues and state machines, and their life cycle from opening
// through Raft snapshots, splits and quarantine to deletion.
//
// Any goroutine may queue inputs. One driver per replica calls Run and carries out the [Effects]. Only a replica opens
// and closes its Raft group, so life cycle changes cannot race.
package replica

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/agreement"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const notLeader = "this node does not lead the shard"

// Effects are what a driver does after Run. They are valid until the next Run.
type Effects struct {
	// Of the state machine's effects, the driver passes Sends to [Set.Send] and Acks to [Set.Ack], and then calls
	// [Replica.Reply].
	actors.Effects
	// Raft has inputs for the multiraft scheduler, in order.
	Raft []any
	// Snapshots, Checks and Copy are background work. See [Replica.Verify] and [Replica.AdvanceCopy].
	Snapshots []Snapshot
	Checks    []Check
	Copy      *split.Copy
	// Split is set if the replica created a new shard.
	Split *Split
	// Verdicts and Errors are already logged. The simulator checks them.
	Verdicts []*agreement.Verdict
	Errors   []error
	// Fatal stops the node.
	Fatal error
}

func (fx *Effects) reset() {
	fx.Reset()
	clear(fx.Raft)
	*fx = Effects{Effects: fx.Effects, Raft: fx.Raft[:0]}
}

func (fx *Effects) raft(in any) { fx.Raft = append(fx.Raft, in) }

func (fx *Effects) logError(log *slog.Logger, msg string, err error) {
	log.Error(msg, "error", err)
	fx.Errors = append(fx.Errors, fmt.Errorf("%s: %w", msg, err))
}

// Replica is a node's slot for one shard. It may be empty, and holds replicas with different ids over time.
type Replica struct {
	Shard uint64
	// Watch observes turns and Poison lists events that must not run. Both belong to the driver.
	Watch  actors.Watch
	Poison actors.Condemned
	// Pacer may be set by the driver.
	Pacer actors.Pacer

	set  *Set
	cfg  *Config
	log  *slog.Logger
	wake func()

	// Owned by the driver.
	machine    *actors.Shard // nil while empty, quarantined or waiting for a Raft snapshot
	index      *persistence.Index
	checker    agreement.Machine
	fx         *Effects
	current    []any // the running input and those after it
	spare      []any
	deferred   []any // waiting for the machine to lead
	parked     *lookup.Queue
	fair       fairQueue
	hasLed     bool
	restart    *restart
	removal    *removal
	splitSince int64

	lowSnapshotAt map[uint64]int64 // by replica; see [Replica.snapshotDue]

	neededSince int // in calls of [Set.CheckDisks]

	// Owned by the Raft loop; see [Set.HasRoomFor].
	dropping    bool
	heartbeatAt int64

	pendingCopy      atomic.Pointer[split.Copy]
	accepting, awake atomic.Bool
	fullVoter        atomic.Uint64 // see [Set.CheckDisks]
	needed           atomic.Bool   // see [Replica.NeededWhileFull]
	credit           atomic.Int64  // what is left of snapshotCredit
	started          chan struct{}
	startOnce        sync.Once

	mu      sync.Mutex
	inbox   inbox
	status  Status // only the driver writes Err, Permanent and Evacuating, so it reads them without mu
	stats   Stats
	history History
	held    []*actors.Inbound // sends that wait for a leadership transfer
}

// Run handles the queued inputs. now is in Unix microseconds.
func (r *Replica) Run(now int64) *Effects {
	if r.restart != nil && r.restart.previous != nil {
		r.reopen(now)
	}
	inputs, paused := r.take(now)
	r.fair.spent = 0
	r.process(now, inputs)
	if r.fx.Leading || r.fx.Unfit != nil {
		r.elected(r.fx.Unfit)
	}
	if deferred := r.deferred; len(deferred) > 0 && !r.expectsToLead() {
		r.deferred = nil
		r.process(now, deferred)
	}
	clear(inputs)
	r.spare = inputs[:0]
	r.publish(now, paused)
	fx := r.fx
	if len(fx.Proposals) > 0 || fx.Confirm != 0 {
		fx.raft(multiraft.Propose{Shard: r.Shard, Entries: slices.Clone(fx.Proposals), Confirm: fx.Confirm})
	}
	if fx.Again {
		r.Post(wakeUp{})
	}
	if fx.TakenIn != 0 && r.machine != nil && !r.cfg.Standalone {
		r.broadcastTakenIn(fx.TakenIn)
	}
	r.logEffects()
	return fx
}

func (r *Replica) process(now int64, inputs []any) {
	for i, in := range inputs {
		r.current = inputs[i:]
		switch {
		case r.expectsToLead() && needsLeader(in):
			r.deferred = append(r.deferred, in)
		case r.control(now, in):
		case r.machine == nil:
			r.reject(in)
		case r.restart == nil || r.resync(now, in):
			r.serve(now, in)
		}
		r.release(in)
		r.refuseParked(now)
	}
	r.current = nil
	r.resumeParked(now)
	r.resumeQueued(now)
	r.step(now, r.idle())
	r.refuseParked(now)
}

// release returns the budget of committed entries.
func (r *Replica) release(in any) {
	if c, ok := in.(*actors.Committed); ok && r.cfg.Backlog.Release(r.Shard, c) {
		r.fx.raft(multiraft.Resume{Shard: r.Shard})
	}
}

// expectsToLead reports whether requests should wait for this machine instead of failing.
func (r *Replica) expectsToLead() bool {
	return !r.hasLed && r.status.Err == nil && (r.cfg.Standalone || r.restart != nil)
}

func needsLeader(in any) bool {
	switch in.(type) {
	case *actors.Batch, *actors.Read, *actors.Settle, *actors.Inbound, actors.GiveUp, actors.GiveUpRead:
		return true
	}
	return false
}

// serve handles an input that needs the state machine.
func (r *Replica) serve(now int64, input any) {
	switch in := input.(type) {
	case *actors.Committed:
		r.apply(now, in)
	case *actors.Batch:
		r.stepOrQueue(now, in)
	case actors.GiveUp:
		r.giveUp(now, in)
	case *actors.Inbound, *actors.Settle:
		r.stepOrPark(now, in)
	case actors.Tick:
		r.startCheck(now)
		r.releaseSends(now)
		r.step(now, in)
	case actors.Split:
		if !r.machine.Giving() {
			r.splitSince = now
		}
		r.step(now, in)
	case PrepareSplit:
		if _, _, applied := r.set.Table().Parent(in.Child); !applied && !r.pendingCopy.Load().Active() {
			r.fx.Copy = r.beginCopy(now, in.Child)
		}
	case *peerv1.AgreementQuestion:
		r.answerCheck(now, in)
	case *peerv1.AgreementAnswer:
		r.announce(r.checker.Answer(in))
	case *peerv1.AgreementVerdict:
		r.acceptVerdict(in)
	case replication.Restarted: // for a machine that a Raft snapshot has replaced
	default:
		r.step(now, input)
	}
}

// step runs the state machine, if there is one, and reports whether it is still in service.
func (r *Replica) step(now int64, in any) bool {
	if r.machine != nil {
		if err := r.machine.Step(now, in, &r.fx.Effects); err != nil {
			r.fail(err)
		}
	}
	return r.machine != nil
}

func (r *Replica) elected(unfit *actors.Unfit) {
	if unfit != nil && (r.hasLed || r.restart != nil) { // at startup, the node logs one line for all shards
		r.cfg.Logger.Error("this binary lacks a kind version that the journal needs", "error", unfit)
	}
	r.hasLed, r.restart = true, nil
	r.update(func(s *Status) { s.Unfit = unfit })
}

// reject answers an input for which there is no state machine.
func (r *Replica) reject(in any) {
	switch {
	case r.status.Err == nil:
		r.refuse(in, actors.Unavailable, notLeader)
		return
	case r.status.Permanent && r.replicated():
		r.refuse(in, actors.Unavailable, "this replica is out of service; another replica will lead the shard")
	default:
		r.refuse(in, actors.Corrupt, r.status.Err.Error())
	}
	if in, ok := in.(*actors.Inbound); ok {
		r.fx.Acks = append(r.fx.Acks, refusal(in))
	}
}

func (r *Replica) refuse(in any, outcome actors.Outcome, why string) {
	switch in := in.(type) {
	case *actors.Batch:
		in.Refused, in.Why, in.Results = outcome, why, nil
		r.fx.Batches = append(r.fx.Batches, in)
	case *actors.Read:
		in.Failed, in.Why = outcome, why
		r.fx.Reads = append(r.fx.Reads, in)
	case *actors.Settle:
		in.Failed, in.Why = outcome, why
		r.fx.Settles = append(r.fx.Settles, in)
	}
}

// Reply completes the finished client requests and clears the effects. It must follow every Run.
func (r *Replica) Reply() {
	fx := r.fx
	if n := len(fx.Reads) + len(fx.Settles); n > 0 {
		r.mu.Lock()
		r.inbox.requests -= n
		r.mu.Unlock()
	}
	for _, b := range fx.Batches {
		b.Done(b)
	}
	for _, read := range fx.Reads {
		r.finishRead(read)
	}
	for _, s := range fx.Settles {
		s.Done(s)
	}
	fx.reset()
}

// Close fails all outstanding requests, after an optional checkpoint. The driver must have stopped.
func (r *Replica) Close(checkpoint bool) (err error) {
	if checkpoint && r.machine != nil {
		err = r.machine.Close()
	}
	r.stopMachine()
	r.mu.Lock()
	r.inbox.closed = true
	r.mu.Unlock()
	queued, _ := r.take(0)
	for _, in := range slices.Concat(r.clearWaiting(), r.deferred, queued) {
		r.refuse(in, actors.Unavailable, routing.ErrStopping.Error())
	}
	r.Reply()
	return err
}

// Machine returns the state machine, or nil. Only the driver may call it; others use [Replica.Inspect].
func (r *Replica) Machine() *actors.Shard { return r.machine }

// Index returns the state machine's index. Only the driver may call it.
func (r *Replica) Index() *persistence.Index { return r.index }

func (r *Replica) logEffects() {
	for _, h := range r.fx.HeldBack {
		grain := h.Kind + "/" + h.Key
		r.log.Error("cannot fire a due reminder; it stays pending until the node restarts", "grain", grain,
			"reminder", h.Reminder, "due", time.UnixMicro(h.Due).UTC(), "error", h.Why,
			"next", "granary grain get "+grain)
	}
	for _, c := range r.fx.Cuts {
		if c.Failed {
			r.log.Error("version migration could not snapshot a grain with its previous version; "+
				"keep the earlier versions", "kind", c.Kind, "version", c.Version)
		} else {
			r.log.Info("version migration complete; earlier versions are now needed only for historical reads",
				"kind", c.Kind, "version", c.Version)
		}
	}
	for _, err := range r.fx.Mismatches {
		r.log.Error("a kind in this binary does not match the journal", "error", err)
	}
	for _, s := range r.fx.Suspended {
		r.log.Error("grain suspended", "grain", s.Grain, "error", s.Reason,
			"next", "correct the kind, or run: granary grain repair "+s.Grain)
	}
	for _, p := range r.fx.Panics {
		r.log.Error("handler panicked; this shard logs each place once", "grain", p.Grain.String(),
			"handler", p.Handler, "error", p.Reason, "stack", p.Stack)
	}
	for _, l := range r.fx.LargeStates {
		r.log.Warn("large grain state: every snapshot of it delays the shard", "grain", l.Grain.String(),
			"bytes", l.Bytes, "limit", l.Limit)
	}
}
