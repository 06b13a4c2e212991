// Package archiver moves a node's history from the log into segments and maintains them: it seals, rewrites,
// replicates, repairs and collects. It has no goroutines or clock, and its I/O is synchronous. Production and the
// simulator both run its [Archiver.Tasks].
//
// Invariant: a segment is durable before a manifest lists it, and its last copy stays while any manifest may list it.
package archiver

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/segment"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// A task runs every Interval, and after BusyInterval if it returns true.
const (
	Interval     = time.Second
	BusyInterval = 25 * time.Millisecond
)

// Policy has the thresholds. The zero value of a field means its default.
type Policy struct {
	// SealBytes of log make a segment. A shard with fewer is sealed after SealAge.
	SealBytes int64
	SealAge   time.Duration
	// EraseDelay lets deletions accumulate, so that one rewrite serves many.
	EraseDelay time.Duration
	// MergeSpan is the most journal time that a merge of small segments covers.
	MergeSpan time.Duration
	// The periods of retention, of collection, of verifying all local segments, and of retries.
	RewriteInterval, CollectInterval, ScrubInterval, RetryInterval time.Duration
}

func (p *Policy) setDefaults() {
	p.SealBytes = cmp.Or(p.SealBytes, 64<<20)
	p.SealAge = cmp.Or(p.SealAge, time.Hour)
	p.EraseDelay = cmp.Or(p.EraseDelay, time.Hour)
	p.MergeSpan = cmp.Or(p.MergeSpan, 24*time.Hour)
	p.RewriteInterval = cmp.Or(p.RewriteInterval, 10*time.Minute)
	p.CollectInterval = cmp.Or(p.CollectInterval, p.RewriteInterval)
	p.ScrubInterval = cmp.Or(p.ScrubInterval, 7*24*time.Hour)
	p.RetryInterval = cmp.Or(p.RetryInterval, min(2*time.Second, p.RewriteInterval))
}

// Config has an archiver's collaborators.
type Config struct {
	Policy
	Node      uint64
	Store     *persistence.Store
	Replicas  *replica.Set
	Directory *directory.Directory
	Catalog   *grains.Catalog
	Logger    *slog.Logger
	Problems  *problem.Board // may be nil
	// Local is in the data directory. Shared is nil without a shared archive.
	Local, Shared archive.Store
	// Sealers is how many shards may be sealed at once; 1 by default.
	Sealers int
	// Enabled reports whether the archiver may work. It may not once its node has left the cluster.
	Enabled func() bool
	// WriteColumns returns the columnar copy of a segment. If it is nil, there are no copies.
	WriteColumns func(context.Context, *segment.Reader) ([]byte, error)
	Random       func() uint64
	// Call runs [Archiver.Serve] on another node. It is nil on a standalone node.
	Call func(ctx context.Context, node uint64, q *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error)
	// WithTimeout is [context.WithTimeout], or nil where time is simulated.
	WithTimeout func(context.Context, time.Duration) (context.Context, context.CancelFunc)
	// Post queues an input for a local replica. The input may be delayed or lost.
	Post func(shard uint64, input any)
	// Admit, if set, throttles I/O. Urgent work restores redundancy.
	Admit func(ctx context.Context, urgent bool, bytes int) error

	// Time returns the retention time, from which ages are measured. If it is nil, they follow the clock.
	Time func(context.Context) (int64, error)
	// These are the functions of package retention/enforce. Each may be nil.
	Policies   func(context.Context) (retention.Policies, error)
	DeleteIdle func(ctx context.Context, shard uint64, p retention.Policies, now int64) error
	Forward    func(ctx context.Context, shard uint64, due []retention.Erasure) error
	// Messaging prepares subscriptions for the expiry, and returns all rules of the pass: those of p that may be applied,
	// and the built-in ones. They are valid even after an error. It may be nil.
	Messaging func(
		ctx context.Context, shard uint64, p retention.Policies, now int64,
	) (retention.Policies, map[string]retention.Filter, error)
	// Preserve, if set, precedes each rewrite. See [retention.Rewrite.Preserve].
	Preserve func(ctx context.Context, shard uint64, r *retention.Rewrite) error
	// Topics returns the topics whose messages the grains, named as "kind/key", hold. It may be nil.
	Topics func(ctx context.Context, grains []string) []string
}

// Archiver is safe for concurrent use.
type Archiver struct {
	// Written, Fetched and Collected count segments.
	Written, Fetched, Collected atomic.Uint64

	cfg     Config
	tiers   layout.Tiers
	claimMu sync.Mutex // held during I/O

	mu         sync.Mutex
	copies     map[string]copyState    // by segment name
	columns    map[string]columnsState // by segment name
	lost       map[string]loss         // by segment name; their copies are missing
	failures   map[string]failure      // by job
	gates      map[uint64]gate         // by shard
	slow       map[uint64]slowness     // by node
	released   bool
	compaction compaction
}

// New returns an archiver. It does no I/O.
func New(cfg Config) *Archiver {
	cfg.setDefaults()
	cfg.Sealers = max(cfg.Sealers, 1)
	if cfg.Admit == nil {
		cfg.Admit = func(ctx context.Context, _ bool, _ int) error { return ctx.Err() }
	}
	return &Archiver{cfg: cfg, tiers: layout.Tiers{Local: cfg.Local, Shared: cfg.Shared},
		copies: map[string]copyState{}, failures: map[string]failure{}, gates: map[uint64]gate{},
		slow: map[uint64]slowness{}, lost: map[string]loss{}, columns: map[string]columnsState{},
		compaction: compaction{shards: map[uint64]uint64{}}}
}

// Task does one step of work and reports whether more is due soon. Different tasks may run concurrently.
type Task = func(context.Context) (busy bool)

// Tasks returns the archiver's work. Call it once.
func (a *Archiver) Tasks() []Task {
	tasks := []Task{(&repairer{Archiver: a}).step, (&collector{Archiver: a}).step, a.checkGates}
	for i := range a.cfg.Sealers {
		tasks = append(tasks, (&sealer{Archiver: a, share: uint64(i), led: map[uint64]*leader{}}).step)
	}
	for i, task := range tasks {
		tasks[i] = func(ctx context.Context) bool { return a.cfg.Enabled() && len(a.members()) > 0 && task(ctx) }
	}
	return tasks
}

func (a *Archiver) now() int64 { return a.cfg.Directory.Now() }

// elapsed also holds after the clock has jumped back by d, so that a jump does not suspend work.
func (a *Archiver) elapsed(since int64, d time.Duration) bool {
	passed := a.now() - since
	return max(passed, -passed) >= d.Microseconds()
}

// histories returns the local replicas that are in service.
func (a *Archiver) histories() (all []replica.History) {
	for _, r := range a.cfg.Replicas.All() {
		if h, ok := r.History(); ok {
			all = append(all, h)
		}
	}
	return all
}

// segments returns the segments of the local replicas. The halves of a split may repeat one.
func (a *Archiver) segments() (all []entry.Segment) {
	for _, h := range a.histories() {
		all = append(all, h.Segments...)
	}
	return all
}

// listed returns the segments that the local replicas need.
func (a *Archiver) listed() map[string]bool {
	names := map[string]bool{}
	for _, h := range a.histories() {
		for _, s := range h.Segments {
			names[s.Name] = true
		}
	}
	return names
}

// members is empty until a cluster member has a placement table.
func (a *Archiver) members() (nodes []uint64) {
	if a.cfg.Call == nil {
		return []uint64{a.cfg.Node}
	}
	if t := a.cfg.Directory.Placement(); t != nil {
		for m := range t.Members() {
			nodes = append(nodes, m.ID)
		}
	}
	return nodes
}

// namespace returns where new segments go. The first node's store id stays when a standalone node becomes a cluster,
// and changes with a restore.
func (a *Archiver) namespace() string {
	switch {
	case a.cfg.Shared == nil:
		return layout.Local
	case a.cfg.Call == nil:
		return cmp.Or(a.cfg.Store.Identity().StoreID, "standalone")
	}
	return a.cfg.Directory.Placement().Node(1).Store.String()
}
