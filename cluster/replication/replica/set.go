package replica

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Config configures the replicas of a node.
type Config struct {
	Node       uint64
	Standalone bool
	Store      *persistence.Store
	DataDir    string // for messages
	Logger     *slog.Logger
	Directory  *directory.Directory
	Backlog    *multiraft.Backlog
	// CheckInterval is the period of consistency checks, in microseconds.
	CheckInterval int64
	// Cores is the number of CPUs, which limits the rate of checks. 0 means 1.
	Cores int
	// Done is closed when the drivers stop.
	Done <-chan struct{}
	// Machine returns the catalog and limits of a state machine, given the current number of shards.
	Machine func(index *persistence.Index, shards int) actors.Config
	// Attach registers a new replica with its driver, which must call Run after each call of wake.
	Attach func(*Replica) (wake func())
	// Go runs the background part of a read, or returns false. If nil, [Replica.Reply] runs it.
	Go func(*actors.Read, func(context.Context)) bool
	// CanSendSnapshot reports whether the transport has room for another Raft snapshot.
	CanSendSnapshot func() bool
	// Send passes a message to [Set.Receive] on another node. It must not block.
	Send func(node, shard uint64, kind uint32, data []byte) error
	// Lookups configures the reads before turns. Router returns their way to other nodes.
	Lookups lookup.Config
	Router  func() routing.Router
}

// Set has one [Replica] for every known shard, and the routing table. It is safe for concurrent use.
type Set struct {
	// Stopping makes the set refuse new writes.
	Stopping atomic.Bool
	Splits   split.Coordinator
	// Checks, Differences and Deleted count consistency checks, divergent replicas and deleted replicas.
	Checks, Differences, Deleted atomic.Uint64
	// Refused counts the calls that an overloaded shard refused.
	Refused atomic.Uint64
	// Lookups reads other grains for turns.
	Lookups *lookup.Reader

	cfg       Config
	meta      *Meta
	replicas  atomic.Pointer[[]*Replica]
	routes    atomic.Pointer[routing.Table]
	mu        sync.Mutex     // serializes changes of replicas and routes
	unordered routing.Splits // waiting for earlier splits
}

// Open opens the stored replicas and quarantines unreadable ones. A standalone node has no meta replica.
func Open(cfg Config, meta *Meta) (*Set, error) {
	s := &Set{cfg: cfg, meta: meta, unordered: routing.Splits{}}
	s.Lookups = lookup.NewReader(cfg.Lookups, lookupShards{s})
	children, err := cfg.Store.SplitsOff()
	if err != nil {
		return nil, err
	}
	routes := routing.NewTable(cfg.Store.Identity().Shards)
	last := uint64(routes.Len())
	for _, c := range children {
		routes, _ = s.unordered.Take(routes, c.From, routing.Half{Shard: c.Shard, Middle: c.First, Index: c.Index})
		last = c.Shard
	}
	if cfg.Standalone && uint64(routes.Len()) < last {
		return nil, fmt.Errorf("shard %d was created by a split, but shard %d is missing: %w", last, routes.Len()+1,
			entry.ErrCorrupt)
	}
	s.routes.Store(&routes)
	s.replicas.Store(new([]*Replica))
	s.grow(last)
	for _, r := range s.All() {
		if err := r.open(); err != nil {
			r.fail(err)
		}
		r.Post(wakeUp{})
	}
	if meta != nil {
		if err := meta.open(s); err != nil {
			return nil, fmt.Errorf("meta group: %w", err)
		}
	}
	return s, nil
}

// All returns the replicas in shard order.
func (s *Set) All() []*Replica { return *s.replicas.Load() }

// Get returns the replica of a shard, or nil for an unknown shard and for the meta group.
func (s *Set) Get(shard uint64) *Replica {
	if all := s.All(); shard-1 < uint64(len(all)) {
		return all[shard-1]
	}
	return nil
}

// Deliver queues inputs for shards and the meta group. Those for unknown shards are dropped.
func (s *Set) Deliver(events []replication.Event) {
	for _, e := range events {
		if r := s.Get(e.Shard); r != nil {
			r.Post(e.Input)
		} else if e.Shard == persistence.MetaShard {
			s.meta.Post(e.Input)
		}
	}
}

func (s *Set) grow(last uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Clip(s.All())
	for shard := uint64(len(all)) + 1; shard <= last; shard++ {
		r := &Replica{Shard: shard, set: s, cfg: &s.cfg, log: s.cfg.Logger.With("shard", shard), fx: &Effects{},
			started: make(chan struct{})}
		r.parked = s.Lookups.NewQueue(func() { r.Post(wakeUp{}) })
		r.fair.lines = map[grains.Ref]*line{}
		r.wake = s.cfg.Attach(r)
		all = append(all, r)
	}
	s.replicas.Store(&all)
}

// route adds a split to the routing table.
func (s *Set) route(parent uint64, half routing.Half) {
	s.grow(half.Shard)
	s.mu.Lock()
	defer s.mu.Unlock()
	routes, added := s.unordered.Take(s.Table(), parent, half)
	s.routes.Store(&routes)
	for _, a := range added {
		for _, r := range s.All() {
			r.Post(actors.Reroute{Route: routeBy(routes), From: a.From, To: a.Half.Shard})
		}
	}
}

func routeBy(t routing.Table) func(string, []byte) uint64 {
	return func(kind string, key []byte) uint64 { return t.ShardOf("", kind, key) }
}

// firstVoter returns the only voter of a group with no stored state. It is 0, meaning that the group waits for a
// Raft snapshot, except for the initial groups of the bootstrap node.
func (c *Config) firstVoter(shard uint64) uint64 {
	if c.Node == 1 && (shard == persistence.MetaShard || shard <= uint64(c.Store.Identity().Shards)) {
		return 1
	}
	return 0
}

func (c *Config) running() bool {
	select {
	case <-c.Done:
		return false
	default:
		return true
	}
}

// Leader returns the node that leads a shard.
func (s *Set) Leader(shard uint64) (node uint64, ok bool) {
	if s.cfg.Standalone {
		return s.cfg.Node, true
	}
	return s.cfg.Directory.Leader(shard)
}

// Destination returns the leader to which requests for a shard go, or 0 while they should wait.
func (s *Set) Destination(shard uint64) (node, term uint64) {
	node, term, ok := s.cfg.Directory.LeaderTerm(shard)
	if !ok || node == s.cfg.Node && !s.Get(shard).Accepting() {
		return 0, 0
	}
	return node, term
}

// Table implements [routing.Router].
func (s *Set) Table() routing.Table { return *s.routes.Load() }

// Publish implements [routing.Router].
func (s *Set) Publish(ctx context.Context, shard uint64, b *actors.Batch, block bool) error {
	if s.cfg.Standalone { // otherwise the router has set it, on whichever node
		b.Bulk = block && !b.Ask
	}
	r := s.Get(shard)
	if err := r.admit(b); err != nil {
		return err
	}
	return r.Publish(ctx, b, block)
}

// Settle implements [routing.Router].
func (s *Set) Settle(shard uint64, in *actors.Settle) error {
	r := s.Get(shard)
	if err := r.admit(in); err != nil {
		return err
	}
	return r.Request(in)
}

// Read implements [routing.Router].
func (s *Set) Read(shard uint64, r *actors.Read) error { return s.Get(shard).Request(r) }

// GiveUp implements [routing.Router].
func (s *Set) GiveUp(shard uint64, b *actors.Batch) { s.Get(shard).Post(actors.GiveUp{Batch: b}) }

// GiveUpRead implements [routing.Router].
func (s *Set) GiveUpRead(shard uint64, r *actors.Read) { s.Get(shard).Post(actors.GiveUpRead{Read: r}) }

// Entries implements [routing.Router]. The caller keeps the store open.
func (s *Set) Entries(ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	if err := ctx.Err(); err != nil {
		return nil, after, err
	}
	if !s.cfg.Standalone && s.Get(shard).Status().Applied < upto { // the local log may hold other, uncommitted entries
		return nil, after, &routing.OutcomeError{Outcome: actors.Unavailable, Why: notLeader}
	}
	return s.cfg.Store.ReadCommitted(ctx, shard, after, upto, maxBytes, routing.FilterOf(ctx))
}
