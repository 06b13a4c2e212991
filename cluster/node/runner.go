package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/agreement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/slots"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// Limits of what may wait for a shard: client events in its queue and their bytes, and reads and settlements that have no
// answer.
const (
	maxQueued      = 8192
	maxQueuedBytes = 8 << 20
	maxReads       = 16 << 10
)

// runner drives the machine of one shard on a goroutine of its own.
type runner struct {
	node  *Node
	id    uint64
	shard *actors.Shard // nil: it was given up while the node was stopping

	parting   *parting    // a split that is prepared; of the goroutine
	giving    time.Time   // since when half of the grains stand still, to be given away; of the goroutine
	slot      *slots.Slot // the turn that runs
	condemned actors.Condemned
	life      *life              // of the goroutine that watches
	derived   *persistence.Index // of the shard
	agreement agreement.Machine  // of the goroutine

	mu         sync.Mutex
	queue      []any
	queued     int // client events in the queue
	bytes      int // of those
	reads      int // and settlements, that have no answer
	closed     bool
	sleeping   bool
	overloaded bool
	room       chan struct{} // closed when there is room again
	stats      Stats
	standing   standing
	err        error             // why the shard is in quarantine
	since      int64             // since when, Unix microseconds
	lasting    bool              // this replica is for good
	replica    uint64            // whose data the store has; 0: none
	unfit      *actors.Unfit     // why it does not lead
	follows    []*actors.Inbound // while it is handed over; bounded by the outboxes they are of

	wake    chan struct{}
	waiting atomic.Int64 // bytes of committed entries that it was given and has not applied
	held    atomic.Bool  // it is given no more of them until it has room

	takes   atomic.Bool // the shard leads and takes events
	handing atomic.Bool // another node is to lead it
	fleeing atomic.Bool // another node is to lead it, because this one ails
	awake   atomic.Bool // the shard has something to do by the clock
	settled sync.Once
}

func newRunner(n *Node, id uint64) *runner {
	r := &runner{node: n, id: id, slot: slots.NewSlot(), wake: make(chan struct{}, 1)}
	r.life, r.condemned.Build = newLife(r), executableID()
	return r
}

// post queues an input. What is posted is bounded by those who post: sends by the outbox's limits, commits by what was
// proposed.
func (r *runner) post(input any) {
	r.mu.Lock()
	r.queue = append(r.queue, input)
	wake := r.sleeping
	r.sleeping = false
	r.mu.Unlock()
	if wake {
		r.wake <- struct{}{}
	}
}

// ask queues a client's read or settlement when there is room.
func (r *runner) ask(in any) error {
	r.mu.Lock()
	if r.closed || r.reads >= maxReads {
		defer r.mu.Unlock()
		if r.closed {
			return routing.ErrStopping
		}
		return routing.ErrOverloaded
	}
	r.reads++
	r.queue = append(r.queue, in) // under the same lock: behind close nobody would answer it
	wake := r.sleeping
	r.sleeping = false
	r.mu.Unlock()
	if wake {
		r.wake <- struct{}{}
	}
	return nil
}

// giveUp queues that nobody waits for a read any more. It is bounded by the reads.
func (r *runner) giveUp(rd *actors.Read) {
	r.mu.Lock()
	closed := r.closed
	r.mu.Unlock()
	if !closed { // else it was answered
		r.post(actors.GiveUpRead{Read: rd})
	}
}

// publish queues a client's batch when there is room.
func (r *runner) publish(ctx context.Context, b *actors.Batch, wait bool) error {
	bytes := 0
	for i := range b.Events {
		bytes += len(b.Events[i].Payload)
	}
	for {
		r.mu.Lock()
		if r.closed {
			r.mu.Unlock()
			return routing.ErrStopping
		}
		if !r.overloaded && (r.queued == 0 || r.queued+len(b.Events) <= maxQueued && r.bytes+bytes <= maxQueuedBytes) {
			r.queue = append(r.queue, b)
			r.queued += len(b.Events)
			r.bytes += bytes
			wake := r.sleeping
			r.sleeping = false
			r.mu.Unlock()
			if wake {
				r.wake <- struct{}{}
			}
			return nil
		}
		if !wait {
			r.mu.Unlock()
			return routing.ErrOverloaded
		}
		if r.room == nil {
			r.room = make(chan struct{})
		}
		room := r.room
		r.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.node.stop:
			return routing.ErrStopping
		}
		if r.node.stopping.Load() {
			return routing.ErrStopping
		}
	}
}

// wakeUp lets the goroutine look at node.stop.
func (r *runner) wakeUp() {
	r.mu.Lock()
	wake := r.sleeping
	r.sleeping = false
	r.mu.Unlock()
	if wake {
		r.wake <- struct{}{}
	}
}

// idle tells the machine that its queue is empty, and whether it should keep from writing what can wait.
func (r *runner) idle() actors.Idle {
	return actors.Idle{Hold: r.node.stopping.Load() || r.goes() || routing.Takes(r.node.store) != nil}
}

// goes tells whether another node is to lead the shard in a moment.
func (r *runner) goes() bool { return r.handing.Load() || r.fleeing.Load() }

// step lets the machine take one input. One that fails puts the shard in quarantine.
func (r *runner) step(now int64, in any, fx *actors.Effects) {
	if q, ok := in.(*quietly); ok {
		if r.failure() != nil || r.shard == nil || r.shard.Quiet() || q.commits && r.shard.Settled() {
			q.quiet.Store(true)
		}
		close(q.done)
		return
	}
	if h, ok := in.(*hottest); ok {
		h.answer(r, now)
		return
	}
	if a, ok := in.(*aside); ok {
		there := r.shard != nil && r.failure() == nil
		if there {
			a.do(r.shard)
		}
		a.done <- there
		return
	}
	switch in := in.(type) {
	case error: // its group can go on no more
		if r.failure() == nil {
			if r.shard != nil {
				r.shard.Abandon(fx)
			}
			r.quarantine(in)
			r.settle()
		}
		return
	case replication.Restarted: // the machine was made with what the group begins with
		return
	case *replace:
		r.replace(in, fx)
		return
	case *imageWanted:
		r.image(in)
		return
	case *drop:
		r.discard(in, fx)
		return
	case *parting:
		if _, _, over := r.node.Table().Parent(in.Shard); over {
			in.take()
		} else {
			r.parting = in
		}
		return
	case *propose:
		r.part(now, in, fx)
		return
	case *begun:
		r.arise(in)
		return
	case *peerv1.AgreementVerdict:
		r.found(in, fx)
		return
	case *peerv1.AgreementAnswer:
		r.takeAnswer(in)
		return
	case actors.Tick:
		r.compare(now)
		r.release(now, fx)
	}
	if err := r.failure(); err != nil {
		if r.goneForGood() {
			refuse(in, actors.Unavailable, "this replica is out of service; another replica will lead the shard", fx)
		} else {
			refuse(in, actors.Corrupt, err.Error(), fx)
		}
		if in, ok := in.(*actors.Inbound); ok {
			fx.Acks = append(fx.Acks, &actors.Ack{From: r.id, To: in.From, Lineage: in.Lineage, Refused: true})
		}
		return
	}
	if r.shard == nil { // a replica that waits for its image, or none
		refuse(in, actors.Unavailable, "this node does not lead the shard", fx)
		return
	}
	var err error
	switch in := in.(type) {
	case *actors.Committed:
		err = r.committed(now, in, fx)
	case *peerv1.AgreementQuestion:
		err = r.question(now, in)
	default:
		err = r.shard.Step(now, in, fx)
	}
	if err != nil {
		r.shard.Abandon(fx)
		r.quarantine(err)
		r.settle()
	}
}

// elected notes whether a shard that was elected leads. What is so from the start on, Start tells for all shards together.
func (r *runner) elected(unfit *actors.Unfit, again bool) {
	r.mu.Lock()
	r.unfit = unfit
	r.stats.Unfit = 0
	if unfit != nil {
		r.stats.Unfit = 1
	}
	r.mu.Unlock()
	if unfit != nil && again {
		r.node.opts.Logger.Error("this binary lacks a kind version that the journal needs", "error", unfit)
	}
}

// settle tells, once, that the shard leads or never will.
func (r *runner) settle() { r.settled.Do(r.node.settled) }

// refuse answers a client for a shard that cannot.
func refuse(in any, o actors.Outcome, why string, fx *actors.Effects) {
	switch in := in.(type) {
	case *actors.Batch:
		in.Refused, in.Why, in.Results = o, why, nil
		fx.Batches = append(fx.Batches, in)
	case *actors.Read:
		in.Failed, in.Why = o, why
		fx.Reads = append(fx.Reads, in)
	case *actors.Settle:
		in.Failed, in.Why = o, why
		fx.Settles = append(fx.Settles, in)
	}
}

// quarantine takes the shard out of service.
func (r *runner) quarantine(err error) {
	r.mu.Lock()
	r.err, r.since = err, r.node.now()
	r.stats.Quarantined = 1
	r.mu.Unlock()
	if r.node.cluster != nil && r.node.cluster.companyOf(r.id) {
		r.node.opts.Logger.Error("replica quarantined; the other replicas keep serving and will rebuild it", "shard",
			r.id, "error", err)
	} else {
		r.node.opts.Logger.Error("shard quarantined; it is unavailable until its journal is repaired", "shard", r.id,
			"error", err,
			"next", "stop the node and run: granary verify --data-dir "+r.node.opts.DataDir)
	}
	r.leave()
}

// healed takes the shard out of quarantine: it began anew with what a peer has.
func (r *runner) healed() {
	r.mu.Lock()
	r.err, r.lasting = nil, false
	r.stats.Quarantined = 0
	r.mu.Unlock()
}

// goneForGood tells whether the replica is out of service for good and the others go on: who asks is to come again.
func (r *runner) goneForGood() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lasting && r.node.cluster != nil && r.node.cluster.companyOf(r.id)
}

func (r *runner) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// report publishes counters and the shard's appetite for events, of which it has none while it is held.
func (r *runner) report(held bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shard == nil {
		r.stats = Stats{Abandoned: r.stats.Abandoned, Quarantined: r.stats.Quarantined}
		r.overloaded, r.standing = false, standing{}
	} else if r.err == nil {
		r.stats.Stats = r.shard.Stats
		r.stats.OpenDeadLetters = r.shard.OpenDeadLetters()
		r.stats.Resident, r.stats.Bytes = r.shard.Activations()
		r.stats.Asking = r.shard.Asking()
		r.standing = standing{leading: r.shard.Leading() && !held, term: r.shard.Term(), applied: r.shard.Applied(), takenIn: r.shard.TakenIn()}
		r.standing.ahead, r.standing.proposed = r.shard.Ahead(), r.shard.Proposed()
		r.stats.Suspended = r.shard.Suspended()
		r.overloaded = r.shard.Overloaded() || held
	} else {
		r.overloaded, r.stats.Suspended = false, 0
	}
	if r.room != nil && !r.overloaded && r.queued < maxQueued && r.bytes < maxQueuedBytes {
		close(r.room)
		r.room = nil
	}
}

// do carries out effects.
func (r *runner) do(fx *actors.Effects) {
	if len(fx.Proposals) > 0 || fx.Confirm != 0 {
		r.node.commit.propose(r.id, fx.Proposals, fx.Confirm)
	}
	if fx.Again {
		r.post(r.idle())
	}
	for _, in := range fx.Sends {
		r.node.send(in)
	}
	for _, a := range fx.Acks {
		r.node.ack(a)
	}
	if fx.TakenIn != 0 {
		r.tellTakenIn(fx.TakenIn)
	}
	for _, h := range fx.HeldBack {
		r.node.opts.Logger.Error("cannot fire a due reminder; it stays pending until the node restarts", "shard", r.id,
			"grain", h.Kind+"/"+h.Key,
			"reminder", h.Reminder, "due", time.UnixMicro(h.Due).UTC(), "error", h.Why, "next", "granary grain get "+h.Kind+"/"+h.Key)
	}
	for _, c := range fx.Cuts {
		if c.Failed {
			r.node.opts.Logger.Error("version migration could not snapshot a grain with its previous version; "+
				"keep the earlier versions", "shard", r.id, "kind", c.Kind, "version", c.Version)
		} else {
			r.node.opts.Logger.Info("version migration complete; earlier versions are now needed only for "+
				"historical reads", "shard", r.id, "kind", c.Kind, "version", c.Version)
		}
	}
	r.logKindFaults(fx)
	r.dealt(fx.Unrun)
	r.answer(fx)
	fx.Reset()
}

func (r *runner) logKindFaults(fx *actors.Effects) {
	log := r.node.opts.Logger
	for _, err := range fx.Mismatches {
		log.Error("a kind in this binary does not match the journal", "shard", r.id, "error", err)
	}
	for _, s := range fx.Suspended {
		log.Error("grain suspended", "shard", r.id, "grain", s.Grain, "error", s.Reason,
			"next", "correct the kind, or run: granary grain repair "+s.Grain)
	}
	for _, l := range fx.LargeStates {
		log.Warn("large grain state: every snapshot of it delays the shard", "shard", r.id, "grain", l.Grain.String(),
			"bytes", l.Bytes, "limit", l.Limit)
	}
}

func (r *runner) answer(fx *actors.Effects) {
	if n := len(fx.Reads) + len(fx.Settles); n > 0 {
		r.mu.Lock()
		r.reads -= n
		r.mu.Unlock()
	}
	for _, b := range fx.Batches {
		b.Done(b)
	}
	for _, rd := range fx.Reads {
		rd.Done(rd)
	}
	for _, in := range fx.Settles {
		in.Done(in)
	}
}

// close writes a last checkpoint if it is asked to, and answers whoever still waits. The goroutine of the shard has ended.
func (r *runner) close(checkpoint bool) (err error) {
	var fx actors.Effects
	if r.failure() == nil && r.shard != nil {
		if checkpoint {
			err = r.shard.Close()
		}
		r.shard.Abandon(&fx)
	}
	r.mu.Lock()
	r.closed = true
	queue := r.queue
	r.queue = nil
	r.mu.Unlock()
	for _, in := range queue {
		refuse(in, actors.Unavailable, routing.ErrStopping.Error(), &fx)
	}
	r.answer(&fx)
	return err
}

// quietly asks a shard whether all is done.
type quietly struct {
	quiet   atomic.Bool
	done    chan struct{}
	commits bool // whether all is committed is enough
}

func (r *runner) quiet(ctx context.Context) bool {
	q := &quietly{done: make(chan struct{})}
	r.post(q)
	select {
	case <-q.done:
		return q.quiet.Load()
	case <-ctx.Done():
		return false
	case <-r.node.stop:
		return true
	}
}
