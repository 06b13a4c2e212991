// Package engine drives packages multiraft and replica with goroutines and real time: one Raft loop, one append
// worker, one worker per replica and a watchdog. The simulator is the other driver.
package engine

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/replication/slots"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/persistence"
)

const (
	ticksPerSecond = uint64(time.Second / multiraft.TickInterval)
	// idleSeconds is the period at which a replica without timed work still gets a tick.
	idleSeconds = 5
)

// Config configures an engine.
type Config struct {
	Store     *persistence.Store
	Directory *directory.Directory
	Admission *admission.Controller
	Tasks     *tasks.Group
	Logger    *slog.Logger
	DataDir   string
	// RecordTurns keeps the running turns in a file, to detect events that crash the process.
	RecordTurns              bool
	TurnLimit, CheckInterval time.Duration
	// ArchiveInterval is the pause of an idle archiver task.
	ArchiveInterval time.Duration
	// MinLookupTimeout is [lookup.Config.MinTimeout].
	MinLookupTimeout time.Duration
	// Machine is [replica.Config.Machine].
	Machine func(index *persistence.Index, shards int) actors.Config
	// Router returns the router of the whole cluster. It is not called before Start.
	Router func() routing.Router
}

// Peers connects an engine to other nodes. Only SendSnapshot may block.
type Peers interface {
	SendRaft([]replication.Message)
	SendInput(node, shard uint64, kind uint32, data []byte) error
	CanSendSnapshot() bool
	SendSnapshot(context.Context, replica.Snapshot) bool
	// RoutesChanged means that waiting requests may have a destination now.
	RoutesChanged()
	// Disconnect closes the links to a node, which ends the wait for its responses.
	Disconnect(node uint64)
}

// Engine runs the replicas of a node. It is the [routing.Router] of the local shards.
type Engine struct {
	Config
	// Set, Node and Scheduler are valid after Open.
	*replica.Set
	Node      uint64
	Scheduler *multiraft.Scheduler
	Meta      *replica.Meta
	// Archiver is valid after OpenArchiver.
	Archiver *archiver.Archiver
	// Changed wakes the reconciler early.
	Changed tasks.Signal
	// Dropped counts Raft messages that exceeded their sender's share of the queue.
	Dropped atomic.Uint64
	// CommitDelay is the group commit delay in nanoseconds. It may change at any time.
	CommitDelay atomic.Int64
	// BatchSize is for [actors.Config.BatchSize]. It is 0 on a node without tuning.
	BatchSize atomic.Int64
	// Observer, if set, is [actors.Config.Observe] for the gateway, which starts after the shards.
	Observer atomic.Pointer[func(*entry.Record)]
	// Problems is shared by all parts of the node.
	Problems problem.Board
	// Slowness receives the delays of the Raft loop and its writes.
	Slowness leadership.Slowness

	peers    Peers
	queue    raftQueue
	metaWake tasks.Signal
	turns    *slots.File // may be nil
	stalls   stalls
	debt     sealingDebt
	fsyncs   fsyncs
	running  atomic.Bool
	watchdog *tasks.Group // outlives Tasks, because a turn may hang during shutdown

	mu      sync.Mutex
	workers []*worker
}

var _ routing.Router = (*Engine)(nil)

// New returns an engine for a store that may not have a node id yet.
func New(cfg Config) *Engine {
	e := &Engine{Config: cfg, Changed: tasks.NewSignal(), metaWake: tasks.NewSignal(), watchdog: tasks.NewGroup()}
	e.Meta = &replica.Meta{Wake: e.metaWake.Notify}
	e.CommitDelay.Store(int64(groupCommitDelay))
	e.queue.wake, e.queue.sizes = tasks.NewSignal(), map[uint64]queuedBytes{}
	return e
}

// Open loads the replicas. peers is nil on a standalone node.
func (e *Engine) Open(peers Peers, catalog *grains.Catalog) (err error) {
	e.Node, e.peers = e.Store.Identity().NodeID, peers
	host := replication.NewHost(e.Node)
	host.Logger = e.Logger
	e.Scheduler = multiraft.New(e.Node, host, e.Store)
	cfg := replica.Config{Node: e.Node, Standalone: peers == nil, Store: e.Store, DataDir: e.DataDir, Logger: e.Logger,
		Directory: e.Directory, Backlog: &e.Scheduler.Backlog, CheckInterval: e.CheckInterval.Microseconds(),
		Done: e.Tasks.Done(), Machine: e.Machine, Attach: e.attach, Go: e.archiveReads(),
		Lookups: e.lookupConfig(catalog), Router: e.Router, Cores: runtime.GOMAXPROCS(0)}
	var meta *replica.Meta
	if peers != nil {
		cfg.Send, cfg.CanSendSnapshot, meta = peers.SendInput, peers.CanSendSnapshot, e.Meta
	}
	e.Set, err = replica.Open(cfg, meta)
	return err
}

// Start starts the goroutines.
func (e *Engine) Start() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.RecordTurns {
		e.openTurns()
	}
	e.running.Store(true)
	for _, w := range e.workers {
		w.start()
	}
	e.watchdog.Every(max(e.TurnLimit/turnSamples, time.Millisecond), e.checkTurns)
	e.Tasks.Go(func(ctx context.Context) { e.fatal("Raft loop", e.runRaft(ctx)) })
	e.startArchiver()
	if e.peers != nil {
		e.Tasks.Go(e.runMeta)
	}
}

// Running reports whether Start has been called.
func (e *Engine) Running() bool { return e.running.Load() }

// Close fails outstanding requests, after an optional checkpoint. The tasks must have stopped.
func (e *Engine) Close(checkpoint bool) (err error) {
	e.watchdog.Stop()
	e.Meta.Close()
	if !e.Running() {
		return nil
	}
	for _, r := range e.All() {
		err = errors.Join(err, r.Close(checkpoint))
	}
	if e.turns != nil && e.Stats().Abandoned == 0 { // an abandoned goroutine may still read its slot
		err = errors.Join(err, e.turns.Close())
	}
	return errors.Join(err, e.Scheduler.Close())
}

// Entries implements [routing.Router].
func (e *Engine) Entries(ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	if !e.Tasks.Enter() {
		return nil, after, routing.ErrStopping
	}
	defer e.Tasks.Leave()
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	return e.Set.Entries(ctx, shard, after, upto, maxBytes)
}

func (e *Engine) fatal(part string, err error) {
	if err != nil {
		e.Logger.Error(part+" failed; stopping the node", "error", err)
		e.Tasks.Fail(err)
	}
}

// tickReplicas ticks idle replicas rarely and in groups, because waking up is most of an idle node's work.
func (e *Engine) tickReplicas(tick uint64) {
	for _, r := range e.All() {
		if r.Awake() || tick%ticksPerSecond == 0 && (tick/ticksPerSecond+r.Shard)%idleSeconds == 0 {
			r.Post(actors.Tick{})
		}
	}
}
