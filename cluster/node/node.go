// Package node wires one Granary process: the store, the Raft groups, the shards and the clock. It is the only place
// that does.
//
// Here live the goroutines (one for each shard, one commit loop, one ticker, one that watches for turns that do not end)
// and the queues between them. The machines they drive live elsewhere and know of no goroutine. Here never lives a rule
// about events, records or entries.
//
// Invariant: every goroutine has one owner, the Node, and Close waits for all of them but those that were given up: they
// hang in a handler, and end behind it without touching anything.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/slots"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/resources"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/entry"
)

// Options of a node. The zero value of a field means its default.
type Options struct {
	// DataDir holds the store.
	DataDir string
	// FS is the file system; the operating system's by default.
	FS vfs.FS
	// Catalog of kinds.
	Catalog *grains.Catalog
	// Shards of a store that is made, a power of two; by default four for each core, 8 to 64.
	Shards int
	// MemoryBudget for the activations of all shards; 256 MiB by default.
	MemoryBudget int64
	// CheckpointRecords of a shard; see actors.Config. By default 131,072 for all shards together, of which each has 4,096
	// to 16,384: a node has about as much to replay behind a crash however many shards it has.
	CheckpointRecords int
	// ReserveBytes of disk space; see persistence.Options.
	ReserveBytes uint64
	// CacheBytes and MaxCompactions of the store; see persistence.Options.
	CacheBytes     int64
	MaxCompactions int
	// TurnLimit is how long the handler of an event may run before it is given up and the event dead-lettered; 10 s by
	// default.
	TurnLimit time.Duration
	// MaxStateBytes is the largest encoded state that a grain may grow to; 64 MiB by default.
	MaxStateBytes int64
	// Waiting is called with the reason while Start waits for other nodes; may be nil.
	Waiting func(reason string)
	// Tracer observes the turns of traced events; may be nil.
	Tracer actors.Tracer
	// Logger; silent by default.
	Logger *slog.Logger
	// Now is the clock; time.Now by default.
	Now func() time.Time
	// Cluster says how the node is one of several; nil: it is on its own, and opens no port for others.
	Cluster *ClusterOptions
	// APIAddress is where clients reach the node, for other nodes to know.
	APIAddress string
	// Version of Granary, which clients and other nodes are told. Nodes of a cluster may differ by one minor version.
	Version string
	// Fatal is called when the store cannot go on, such as after a failed fsync. It must not return. By default it
	// panics, which ends the process.
	Fatal func(msg string)

	cacheBytes  int64                             // of the store; tests set it
	gatherBytes uint64                            // the same
	nap         func(time.Duration) time.Duration // sleeps, and tells how late it woke; the same
}

// tickEvery is the beat of Raft's logical clock and of the shards.
const tickEvery = 100 * time.Millisecond

const (
	// secondTicks is every which tick a node looks at itself.
	secondTicks = 10
	// slumber is every which of those a shard gets that has nothing to do by the clock: together with others, as each time that an
	// idle process wakes up costs more than what it then does.
	slumber = 5
)

// Node is one running process of the cluster, without its gateway.
type Node struct {
	opts    Options
	id      uint64
	store   *persistence.Store
	table   atomic.Pointer[routing.Table]
	cluster *cluster                  // nil: on its own
	shards  atomic.Pointer[[]*runner] // by shard id - 1; at least as many as the table has
	first   int                       // shards that there were at the start
	splits  sync.Mutex                // held while a shard is split
	routes  sync.Mutex                // held while shards or table grow
	// lastSplit is the last split that a standalone node proposed; guarded by splits.
	lastSplit struct{ from, to uint64 }
	// unordered splits are those that the table cannot take yet.
	unordered routing.Splits
	running   bool // the lives of the shards have begun
	commit    *committer
	meter     *meter
	system    *actor.ActorSystem

	// reading is held by those who read the store beside the shards.
	reading sync.RWMutex

	stopping atomic.Bool
	scarce   atomic.Bool     // processors are: see scarcity
	ctx      context.Context // ends when the node stops
	cancel   context.CancelFunc
	ails     ails
	stalls   stalls
	mending  atomic.Bool
	// toldDamage is of the goroutine that ticks
	toldDamage bool
	turns      *slots.File  // nil: a store in memory, or a system without
	leading    atomic.Int32 // shards that lead, cannot, or are in quarantine
	ready      chan struct{}
	stop       chan struct{}
	failed     chan error
	wg         sync.WaitGroup
	watching   sync.WaitGroup // the goroutine that watches the others
	ended      chan struct{}  // closed when all others have ended
	once       sync.Once
}

// Start opens the store, replays what the last run left behind, and returns when every shard leads, lacks the logic to
// lead, or is in quarantine.
func Start(ctx context.Context, o Options) (*Node, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.MemoryBudget == 0 {
		o.MemoryBudget = 256 << 20
	}
	if o.Shards == 0 {
		o.Shards = defaultShards(resources.Current().Cores())
	}
	if o.Waiting == nil {
		o.Waiting = func(string) {}
	}
	if o.nap == nil {
		o.nap = nap
	}
	if o.TurnLimit == 0 {
		o.TurnLimit = turnLimit
	}
	if o.Fatal == nil {
		o.Fatal = func(msg string) {
			fmt.Fprintln(os.Stderr, "granary: storage failed; stopping the node:", msg)
			os.Exit(1)
		}
	}
	if err := checkDuplicateMarker(&o); err != nil {
		return nil, err
	}
	store, err := openStore(ctx, &o, persistence.Options{Dir: o.DataDir, FS: o.FS, Shards: o.Shards,
		ReserveBytes: o.ReserveBytes,
		CacheBytes:   cmp.Or(o.cacheBytes, o.CacheBytes), MaxCompactions: o.MaxCompactions,
		GatherBytes: o.gatherBytes, Logger: o.Logger, Fatal: o.Fatal,
		StoreID: newStoreID(), Unregistered: o.Cluster != nil && o.Cluster.Several()})
	if err != nil {
		return nil, err
	}
	if id := store.Identity(); o.Cluster == nil && id.ClusterID != 0 {
		return nil, errors.Join(fmt.Errorf("data directory %s belongs to cluster %q and cannot run standalone: "+
			"use granary start with gossip_key_file or insecure, as before",
			o.DataDir, id.ClusterName), store.Close())
	}
	if o.Cluster != nil {
		if err := whole(store, o.DataDir); err != nil {
			return nil, errors.Join(err, store.Close())
		}
	}
	n := &Node{opts: o, store: store,
		ready: make(chan struct{}), stop: make(chan struct{}), ended: make(chan struct{}), failed: make(chan error, 1)}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if o.Cluster != nil {
		if n.cluster, err = newCluster(ctx, n, *o.Cluster); err != nil {
			return nil, errors.Join(err, store.Close())
		}
	}
	n.id = store.Identity().NodeID
	if err := n.openTable(); err != nil {
		if n.cluster != nil {
			n.cluster.close(false)
		}
		return nil, errors.Join(err, store.Close())
	}
	n.system = actor.NewActorSystemWithConfig(actor.Configure(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }),
		actor.WithDeadLetterRequestLogging(false), actor.WithDeadLetterThrottleCount(0)))
	thinOut(n.system.ProcessRegistry.LocalPIDs)
	if err := n.open(); err != nil {
		if n.cluster != nil {
			n.cluster.close(false)
		}
		return nil, errors.Join(err, store.Close())
	}
	if n.cluster != nil {
		if err := n.cluster.single(ctx); err != nil {
			n.cluster.close(true) // what is refused hides the node whose folder it has only while it is up
			return nil, errors.Join(err, store.Close())
		}
		n.cluster.pingClocks(ctx)
	}
	n.meter = newMeter(n, len(n.runners()))
	n.checkSpace()
	n.remember()
	n.run()
	n.watching.Add(1)
	go n.watch()
	n.spawn(n.commit.run)
	n.spawn(n.tick)
	var ready <-chan struct{} = n.ready
	if n.cluster != nil {
		ready = n.cluster.begin()
		n.spawn(n.cluster.awaitBootstrap)
	}
	select {
	case <-ready:
		n.tellLacks()
		return n, nil
	case err := <-n.failed:
		_ = n.end(true) // the first error is the one that matters
		return nil, err
	case <-ctx.Done():
		_ = n.end(true) // the first error is the one that matters
		return nil, fmt.Errorf("waiting for shard leaders: %w", ctx.Err())
	}
}

// stopped tells whether the goroutines are to end.
func (n *Node) stopped() bool {
	select {
	case <-n.stop:
		return true
	default:
		return false
	}
}

func (n *Node) spawn(fn func()) {
	n.wg.Add(1)
	go func() {
		defer n.wg.Done()
		fn()
	}()
}

// open makes the machines of all shards. A shard whose log cannot be read is put in quarantine: it answers nothing but
// why, and the others go on.
func (n *Node) open() error {
	host := replication.NewHost(n.id)
	n.commit = newCommitter(n, host)
	runners := make([]*runner, n.first)
	for i := range runners {
		runners[i] = newRunner(n, uint64(i)+1)
	}
	n.shards.Store(&runners)
	for _, r := range runners {
		if err := n.openShard(host, r); err != nil {
			r.quarantine(err)
		}
	}
	if n.cluster != nil {
		n.cluster.router = n.cluster.newRouter() // before the commit loop runs, which tells it of leaders
		if err := n.openMeta(host); err != nil {
			return err
		}
	}
	return host.Campaign()
}

// settled counts the shards that lead, or never will.
func (n *Node) settled() {
	if int(n.leading.Add(1)) == n.first {
		close(n.ready)
	}
}

// tellLacks logs the versions of logic for which shards do not lead: a line for each, with what all shards need together.
func (n *Node) tellLacks() {
	type lack struct {
		actors.Lack
		shards int
	}
	var all []*lack
	for _, r := range n.runners() {
		r.mu.Lock()
		unfit := r.unfit
		r.mu.Unlock()
		if unfit == nil {
			continue
		}
		for _, l := range unfit.Lacks {
			i := slices.IndexFunc(all, func(o *lack) bool { return o.Kind == l.Kind && o.Version == l.Version })
			if i < 0 {
				all = append(all, &lack{l, 1})
				continue
			}
			all[i].Grains += l.Grains
			all[i].shards++
		}
	}
	for _, l := range all {
		n.opts.Logger.Error("cannot lead shards: "+l.String(), "shards", l.shards, "of", len(n.runners()), "next",
			"start a binary that has this version")
	}
}

// now is the time in Unix microseconds.
func (n *Node) now() int64 { return n.opts.Now().UnixMicro() }

// fail ends the node because a part of it cannot go on.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

// Failed yields an error if the node cannot go on. The owner then closes it.
func (n *Node) Failed() <-chan error { return n.failed }

func (n *Node) tick() {
	t := time.NewTicker(tickEvery)
	defer t.Stop()
	for i := 0; ; i++ {
		select {
		case <-t.C:
		case <-n.stop:
			return
		}
		n.commit.tick()
		second := i%secondTicks == 0
		for _, r := range n.runners() {
			if r.awake.Load() || second && (uint64(i/secondTicks)+r.id)%slumber == 0 {
				r.post(actors.Tick{})
			}
		}
		if n.cluster != nil && i%stewardTicks == 0 {
			n.cluster.poke()
			n.cluster.stopIfDuplicated()
		}
		if n.cluster != nil && second {
			n.cluster.compareClocks()
		}
		if second {
			n.meter.look()
			n.checkStalls()
			n.checkSpace()
			n.checkDamage()
			n.checkAils()
		}
	}
}

// checkDamage tells the operator once that the store met damage.
func (n *Node) checkDamage() {
	err := n.store.Damaged()
	if err != nil && n.cluster != nil && n.cluster.company() {
		if n.mending.CompareAndSwap(false, true) {
			n.opts.Logger.Error("corrupt table in the store; rebuilding the affected replicas from peers", "error", err)
			n.spawn(func() {
				defer n.mending.Store(false)
				if err := n.mend(n.context(), err); err != nil && !n.stopped() {
					n.fail(err)
				}
			})
		}
		return
	}
	if err != nil && !n.toldDamage {
		n.toldDamage = true
		n.opts.Logger.Error("corrupt table in the store; refusing new events, still serving reads of intact data",
			"error", err,
			"next",
			"stop the node, run granary verify --data-dir "+n.opts.DataDir+", and restore the file from a backup")
	}
}

func (n *Node) checkSpace() {
	was := n.store.Full()
	free, err := n.store.CheckSpace()
	switch full := n.store.Full(); {
	case err != nil:
		n.opts.Logger.Warn("cannot read free disk space", "dir", n.opts.DataDir, "error", err)
	case full && !was:
		n.opts.Logger.Error("free disk space is down to the reserve; refusing new events, still serving reads", "dir",
			n.opts.DataDir, "free_bytes", free)
	case was && !full:
		n.opts.Logger.Info("free disk space is above the reserve again", "dir", n.opts.DataDir, "free_bytes", free)
	}
}

// Table implements [routing.Router].
func (n *Node) Table() routing.Table { return *n.table.Load() }

// runners of all shards, by their ids.
func (n *Node) runners() []*runner { return *n.shards.Load() }

func (n *Node) runner(shard uint64) *runner { return n.runners()[shard-1] }

// Publish implements [routing.Router].
func (n *Node) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if n.stopping.Load() {
		return routing.ErrStopping
	}
	if err := routing.Takes(n.store); err != nil {
		return err
	}
	return n.runner(shard).publish(ctx, b, wait)
}

// GiveUp implements [routing.Router].
func (n *Node) GiveUp(shard uint64, b *actors.Batch) { n.runner(shard).post(actors.GiveUp{Batch: b}) }

// Read implements [routing.Router].
func (n *Node) Read(shard uint64, r *actors.Read) error {
	return n.runner(shard).ask(r)
}

// Settle implements [routing.Router].
func (n *Node) Settle(shard uint64, in *actors.Settle) error {
	if n.stopping.Load() {
		return routing.ErrStopping
	}
	if err := routing.Takes(n.store); err != nil {
		return err
	}
	return n.runner(shard).ask(in)
}

// GiveUpRead implements [routing.Router].
func (n *Node) GiveUpRead(shard uint64, r *actors.Read) { n.runner(shard).giveUp(r) }

// Entries implements [routing.Router].
func (n *Node) Entries(ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int) ([]*entry.Reader, routing.Place, error) {
	n.reading.RLock()
	defer n.reading.RUnlock()
	if n.stopped() {
		return nil, after, routing.ErrStopping
	}
	if err := ctx.Err(); err != nil {
		return nil, after, err
	}
	if s, _ := n.runner(shard).stands(); n.cluster != nil && s.applied < upto {
		// another leader told of it, and here something else may stand in its place
		return nil, after, &routing.OutcomeError{Outcome: actors.Unavailable, Why: "this node does not lead the shard"}
	}
	return n.store.Committed(shard, after, upto, maxBytes)
}

var _ routing.Router = (*Node)(nil)

// drainsAlone is how long the last nodes of a cluster wait for what is on its way.
const drainsAlone = time.Second

// Drain refuses new events and waits until everything taken is committed, answered and, as far as it is a send, taken in
// by its target; or until ctx is done. Where all nodes stop, it does not wait for long: nobody is left to commit or to take anything in,
// and what was acknowledged is on their disks.
func (n *Node) Drain(ctx context.Context) error {
	n.stopping.Store(true)
	alone := time.Time{}
	for {
		quiet := true
		for _, r := range n.runners() {
			quiet = quiet && r.quiet(ctx)
		}
		switch {
		case quiet, !alone.IsZero() && time.Since(alone) > drainsAlone:
			return nil
		case n.cluster != nil && alone.IsZero() && !n.cluster.accompanied():
			alone = time.Now()
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("some events were still in flight: %w", ctx.Err())
		}
	}
}

// Close stops the node at once, writes a checkpoint, answers whoever still waits that nothing is known, and closes the
// store. Call Drain before it to let what was taken come to its end.
func (n *Node) Close() error {
	n.stopping.Store(true)
	var err error
	n.once.Do(func() { err = n.end(true) })
	return err
}

// end stops the goroutines, answers whoever waits, and closes the store.
func (n *Node) end(checkpoint bool) error {
	close(n.stop)
	n.cancel()
	for _, r := range n.runners() {
		r.wakeUp()
	}
	if n.cluster != nil {
		n.cluster.wakeUp()
	}
	n.commit.wakeUp()
	n.wg.Wait()
	close(n.ended)
	n.watching.Wait()
	var errs []error
	for _, r := range n.runners() {
		errs = append(errs, r.close(checkpoint))
	}
	if n.cluster != nil {
		n.cluster.close(checkpoint)
	}
	n.system.Shutdown()
	n.reading.Lock() // whoever reads entries is let through; who comes later sees that the node has stopped
	defer n.reading.Unlock()
	errs = append(errs, n.forget(), n.store.Close())
	return errors.Join(errs...)
}

// Kill stops the goroutines and closes the store without a checkpoint, as a crash would. It is for tests that crash the
// file system below.
func (n *Node) Kill() {
	n.stopping.Store(true)
	n.once.Do(func() { _ = n.end(false) })
}

// Stats are counters of the whole node.
type Stats struct {
	actors.Stats
	// OpenDeadLetters that nobody retried or dropped.
	OpenDeadLetters int
	// Resident grains and their estimated bytes.
	Resident int
	Bytes    int64
	// Suspended grains, whose state cannot be rebuilt from the journal.
	Suspended int
	// Asking are those who wait for a deferred reply.
	Asking int
	// Abandoned are the turns that ran longer than they may.
	Abandoned uint64
	// Quarantined shards, and Unfit ones, which do not lead because this binary lacks logic that their journal needs.
	Quarantined, Unfit int
}

// Stats sums up the counters of all shards, as of their last step.
func (n *Node) Stats() Stats {
	var s Stats
	for _, r := range n.runners() {
		r.mu.Lock()
		t := r.stats
		r.mu.Unlock()
		s.Add(t.Stats)
		s.OpenDeadLetters += t.OpenDeadLetters
		s.Resident += t.Resident
		s.Bytes += t.Bytes
		s.Suspended += t.Suspended
		s.Asking += t.Asking
		s.Abandoned += t.Abandoned
		s.Quarantined += t.Quarantined
		s.Unfit += t.Unfit
	}
	return s
}

// Store of the node, for its metrics.
func (n *Node) Store() *persistence.Store { return n.store }
