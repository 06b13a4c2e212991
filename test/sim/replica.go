package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
)

// checkInterval is the period of consistency checks. Runs are short, so it is shorter than in production.
const checkInterval = time.Second

// task stands for a goroutine: it runs shortly after it is woken.
type task struct {
	node *node
	run  func()
	due  bool
}

func (t *task) wake() {
	if !t.due {
		t.wakeIn(t.node.world.between(2*time.Microsecond, 200*time.Microsecond))
	}
}

func (t *task) wakeIn(d time.Duration) {
	t.due = true
	t.node.after(d, func() {
		t.due = false
		t.run()
	})
}

// cpu is shared by the shards of all nodes, which take their steps in order. Only turns use it, so it is never busy
// unless perTurn is set.
type cpu struct {
	perTurn, busyUntil time.Duration
	turns              int
}

func (c *cpu) charge(now time.Duration, turns int) {
	c.turns += turns
	c.busyUntil = now + time.Duration(turns)*c.perTurn
}

// shard drives a replica.
type shard struct {
	*replica.Replica
	task
	led, failed bool
}

func (n *node) openReplicas() (err error) {
	w := n.world
	pool := actors.NewPool(w.budget)
	n.replicas, err = replica.Open(replica.Config{
		Node: n.self, Standalone: w.cluster == nil, Store: n.store, Logger: slog.New(slog.DiscardHandler),
		Directory: n.dir, Backlog: &n.raft.Backlog, CheckInterval: checkInterval.Microseconds(),
		CanSendSnapshot: func() bool { return true }, Send: n.sendInput,
		Lookups: lookup.Config{Catalog: w.catalog, After: n.after, Now: func() time.Duration { return w.now }},
		Router:  func() routing.Router { return n.requests },
		Machine: func(*persistence.Index, int) actors.Config {
			return actors.Config{Catalog: w.catalog, System: w.system, Pool: pool,
				CheckpointRecords: w.checkpoint, CutGrains: w.cutGrains, Flights: w.flights,
				FloorStepBytes: w.storage.floorStep}
		},
		Attach: func(r *replica.Replica) func() {
			s := &shard{Replica: r}
			s.task = task{node: n, run: s.step}
			n.shards = append(n.shards, s)
			return s.wake
		},
	}, n.meta)
	return err
}

// driver returns nil for a shard that the node does not know.
func (n *node) driver(shard uint64) *shard {
	if shard > uint64(len(n.shards)) {
		return nil
	}
	return n.shards[shard-1]
}

func (s *shard) turns() int {
	if s.Machine() == nil {
		return 0
	}
	return int(s.Machine().Stats.Turns)
}

func (s *shard) step() {
	n, w := s.node, s.node.world
	if w.now < w.cpu.busyUntil {
		s.wakeIn(w.cpu.busyUntil - w.now)
		return
	}
	before := s.turns()
	fx := s.Run(n.clock())
	w.cpu.charge(w.now, max(0, s.turns()-before)) // a new machine counts from 0
	w.storage.observe(s.Replica)
	for _, c := range fx.Checks {
		s.Verify(c)
	}
	if n.execute(fx); w.dies(n) {
		return
	}
	for _, v := range fx.Verdicts {
		w.cluster.checkVerdict(s.Shard, v)
	}
	s.checkStatus()
	w.cluster.keepSpoiled(s)
	switch {
	case fx.Unfit != nil:
		w.fail("%v", fx.Unfit) // simulated binaries keep every version
	case fx.Leading && w.cluster != nil && s.Machine() != nil:
		w.cluster.leads(s)
	case fx.Leading && !s.led:
		s.led = true
		n.led++
	}
	if fx.Copy != nil {
		s.advance(fx.Copy)
	}
	for _, in := range fx.Sends {
		if w.now < w.stalled[[2]uint64{in.From, in.To}] {
			continue
		}
		w.carry(n, func() { n.replicas.Send(in) }, fmt.Sprintf("s%d to s%d %d sends", in.From, in.To, len(in.Sends)))
	}
	for _, a := range fx.Acks {
		w.carry(n, func() { n.replicas.Ack(a) }, fmt.Sprintf("s%d to s%d ack %v", a.From, a.To, a.Mark))
	}
	s.reply(fx)
}

// execute carries out the effects that shards and the meta group have in common.
func (n *node) execute(fx *replica.Effects) {
	if err := errors.Join(append(fx.Errors, fx.Fatal)...); err != nil {
		n.world.fail("n%d: %v", n.self, err)
	}
	n.toRaft(fx.Raft...)
	for _, s := range fx.Snapshots {
		n.sendSnapshot(s.Shard, s.To, s.Data)
	}
}

func (s *shard) reply(fx *replica.Effects) {
	for _, b := range fx.Batches {
		s.node.served(b.Refused, b.Why)
		for i := range b.Results {
			s.node.served(b.Results[i].Outcome, b.Results[i].Reason)
		}
	}
	for _, r := range fx.Reads {
		s.node.served(r.Failed, r.Why)
	}
	if s.node.alive {
		s.Reply()
	}
}

// advance keeps the copy for a split current.
func (s *shard) advance(c *split.Copy) {
	n := s.node
	n.after(n.world.between(0, 2*tickEvery), func() {
		state, err := s.AdvanceCopy(c, nil)
		if err != nil && !errors.Is(err, persistence.ErrNoRoom) {
			n.world.fail("n%d s%d cannot be copied: %v", n.self, s.Shard, err)
		}
		if !n.world.dies(n) && state != split.Closed {
			s.advance(c)
		}
	})
}

func (s *shard) quiet() bool { return !s.due && !s.Status().Paused && !s.busy() }

// busy reports whether a state machine exists and has work in flight.
func (s *shard) busy() bool { return s != nil && s.Busy() }
