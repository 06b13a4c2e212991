// Package node wires one Granary process from the layers below it. It owns the options and the order of startup and
// shutdown, and has no rules about events, replicas or placement.
//
// [Serve] starts a process: the gateway first, then the store, the cluster and the workers. [Process.Shutdown] stops
// it. Tests use a [Node] without a gateway. Package backup copies a running cluster to an object store, and turns a
// backup or the remaining replicas into the first node of a new one.
//
// Invariant: Close waits for every goroutine except those that hang in a handler, which exit without touching anything.
// A restore that has a delivered message also has its send.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/analyze/decisionmetrics"
	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/capacity/tuner"
	"github.com/granary-dev/granary/cluster/lifecycle/admin"
	"github.com/granary-dev/granary/cluster/lifecycle/bootstrap"
	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication/agreement"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/cluster/telemetry/metrics"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/actorsystem"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/persistence"
)

// lastNodeDrain is how long Drain waits once no other node is left to commit or receive anything.
const lastNodeDrain = time.Second

// Node is one running process of the cluster, without its gateway.
type Node struct {
	opts    Options
	store   *persistence.Store
	tasks   *tasks.Group
	dir     *directory.Directory
	system  *actor.ActorSystem
	pool    *actors.Pool
	engine  *engine.Engine
	meter   *metrics.Meter
	tuner   *tuner.Tuner // nil without tuning options
	admin   gateway.Cluster
	cluster *cluster // nil on a standalone node

	// versions are in force on a standalone node. A member follows its cluster.
	versions *versions.Local

	decisions decisionmetrics.Counter
	// loadingRules is why a starting node is not ready yet, or nil.
	loadingRules atomic.Pointer[error]

	closed, corruptionLogged, shardsChecked sync.Once
}

// Start opens the store, replays what the last run left behind, and returns when every shard leads, lacks the logic to
// lead, or is in quarantine. In a cluster it returns when the node may serve clients.
func Start(ctx context.Context, o Options) (*Node, error) {
	began := time.Now()
	o.setDefaults()
	boot, peers := o.bootstrapConfig(), o.peerConfig()
	store, err := bootstrap.OpenStore(ctx, &boot, peers, o.storeOptions())
	if err != nil {
		return nil, err
	}
	local, err := versions.NewLocal(o.Catalog, store,
		versions.Settings{Hold: o.HoldUpgrade, Retired: o.RetiredKinds, Redefined: o.RedefinedKinds})
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	var n *Node
	if peers == nil {
		n = newNode(o, store, local)
		err = n.startStandalone(ctx)
	} else {
		o.Now = peers.Clock.Now
		n = newNode(o, store, local)
		err = n.startMember(ctx, boot, *peers)
	}
	if err == nil {
		err = n.repeatErasures(ctx)
	}
	if err != nil {
		_ = n.Close() // the first error is the one that matters
		return nil, err
	}
	n.logMissingLogic()
	if store.Crashed {
		n.logRecovery(time.Since(began))
	}
	return n, nil
}

// logRecovery reports what the node has recovered after a crash. Each grain replays its events at its next use.
func (n *Node) logRecovery(took time.Duration) {
	var replicas, entries uint64
	for _, s := range n.engine.Statuses() {
		if s.ID != 0 && s.Err == nil {
			replicas++
			entries += s.Replayed
		}
	}
	n.opts.Logger.Warn("recovered from a crash", "shards", replicas, "replayed_journal_entries", entries,
		"took", took.Round(time.Millisecond))
}

func newNode(o Options, store *persistence.Store, local *versions.Local) *Node {
	n := &Node{opts: o, store: store, versions: local, tasks: tasks.NewGroup(), pool: actors.NewPool(o.MemoryBudget)}
	n.dir = directory.New(func() int64 { return o.Now().UnixMicro() })
	for _, kind := range n.versions.Unrecorded {
		o.Logger.Warn("too many fields to record; changes to the messages of this kind are not checked", "kind", kind)
	}
	n.system = actorsystem.New()
	cfg := engine.Config{Store: store, Directory: n.dir, Tasks: n.tasks, Logger: o.Logger, DataDir: o.DataDir,
		Admission: admission.New(admission.Sampler(store.RecentMetrics)), RecordTurns: o.FS == nil, TurnLimit: o.TurnLimit,
		Machine: n.machineConfig, Router: n.Router, MinLookupTimeout: o.MinLookupTimeout,
		ArchiveInterval: archiveInterval}
	if o.Cluster != nil {
		cfg.CheckInterval = cmp.Or(o.Cluster.AgreeEvery, agreement.Every)
	}
	n.engine = engine.New(cfg)
	n.meter = metrics.NewMeter(n.engine)
	n.meter.Pool = n.pool
	n.meter.Limits = n.meter.Limits.WithCPUs(o.CPUs)
	cfg.Admission.CallLatency, cfg.Admission.ProcessTime = n.meter.Flow.CallLatency, metrics.CPUTime
	if o.Tuning != (TuningOptions{}) {
		n.tuner = tuner.New(o.Tuning, n.engine, metrics.CPUTime)
		n.meter.Tuning = n.tuner.Report
	}
	return n
}

func (n *Node) observe(r *entry.Record) {
	n.decisions.Observe(r)
	if f := n.engine.Observer.Load(); f != nil {
		(*f)(r)
	}
}

// machineConfig configures one of the node's shards.
func (n *Node) machineConfig(index *persistence.Index, shards int) actors.Config {
	o := &n.opts
	cfg := actors.Config{Catalog: o.Catalog, System: n.system, MaxStateBytes: o.MaxStateBytes, Tracer: o.Tracer,
		Pool:              n.pool,
		Guard:             n.versions,
		Observe:           n.observe,
		CheckpointRecords: cmp.Or(o.CheckpointRecords, min(max(128<<10/shards, 4<<10), 16<<10))}
	n.versions.Observe(index)
	if n.tuner != nil {
		cfg.BatchSize = n.engine.BatchSize.Load
	}
	return cfg
}

func (n *Node) startStandalone(ctx context.Context) error {
	n.opts.Catalog = n.opts.Catalog.WithActive(n.versions.Kind).WithEventCheck(n.versions.CheckEvent)
	err := n.engine.Open(nil, n.opts.Catalog)
	if err != nil {
		return err
	}
	err = n.versions.Open(true)
	if err != nil {
		return err
	}
	n.admin = admin.NewStandalone(n.engine, n.meter, n.versions, n.opts.Version)
	n.run()
	for _, r := range n.engine.All() {
		if err := n.await(ctx, r.Started()); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) run() {
	b := broker.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{})
	b.Now, b.Problems = func() time.Time { return time.UnixMicro(n.dir.Now()) }, &n.engine.Problems
	timekeeper := n.newTimekeeper(b)
	n.openArchiver(b)
	n.checkSpace()
	n.engine.Start()
	n.tasks.Go(func(ctx context.Context) { n.keepTime(ctx, timekeeper) })
	n.tasks.Go(n.engine.Admission.Run)
	if n.tuner != nil {
		n.tasks.Go(n.tuner.Run)
	}
	n.tasks.Every(time.Second, n.checkProgress)
	n.tasks.Every(time.Second, n.checkHealth)
	n.tasks.Go(n.reclaimSpace)
	if n.cluster != nil {
		n.loadingRules.Store(&errLoadingRules)
	}
	n.tasks.Go(n.keepRules)
	n.tasks.Go(n.rebuildApps)
}

func (n *Node) await(ctx context.Context, ready <-chan struct{}) error {
	select {
	case <-ready:
		return nil
	case err := <-n.Failed():
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting for shard leaders: %w", ctx.Err())
	}
}

// Failed yields an error if the node cannot go on. The owner then closes it.
func (n *Node) Failed() <-chan error { return n.tasks.Failed() }

// Drain refuses new events and waits until those accepted are committed and answered and their sends delivered, or
// until ctx is done. When all nodes stop together it waits only briefly: what was acknowledged is on their disks.
func (n *Node) Drain(ctx context.Context) error {
	n.engine.Stopping.Store(true)
	hadPeers := time.Now()
	drained := func() bool {
		if n.cluster == nil || !n.cluster.net.Alone() {
			hadPeers = time.Now()
		}
		return time.Since(hadPeers) > lastNodeDrain ||
			!slices.ContainsFunc(n.engine.All(), func(r *replica.Replica) bool { return !r.Quiet(ctx) })
	}
	if !tasks.Poll(ctx, 5*time.Millisecond, drained) {
		return fmt.Errorf("some events were still in flight: %w", ctx.Err())
	}
	return nil
}

// Close stops the node at once, writes a checkpoint, fails outstanding requests with an unknown outcome, and closes
// the store. Call Drain first to let them finish.
func (n *Node) Close() error { return n.close(true) }

// Kill stops the goroutines and closes the store without a checkpoint, as a crash would. It is for tests that crash the
// file system below.
func (n *Node) Kill() { _ = n.close(false) }

func (n *Node) close(graceful bool) (err error) {
	n.closed.Do(func() {
		if n.engine.Running() {
			n.engine.Stopping.Store(true)
		}
		n.tasks.Stop()
		err = n.engine.Close(graceful)
		if n.cluster != nil {
			n.cluster.net.Close(graceful)
		}
		n.system.Shutdown()
		err = errors.Join(err, n.store.Close())
	})
	return err
}
