package sim

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"runtime"
	"runtime/debug"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/expiry"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/segment"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// startArchiver runs the production archiver. Its tasks are coroutines, so the world moves on during their I/O.
func (n *node) startArchiver() {
	w, s := n.world, n.world.storage
	shards := shardcall.Caller{Router: n.requests, Clock: archiverClock{brokerHost{node: n}}}
	cfg := archiver.Config{Policy: s.policy, Node: n.self, Store: n.store, Replicas: n.replicas, Directory: n.dir,
		Catalog: w.catalog, Logger: slog.New(slog.DiscardHandler), Random: w.rnd.Uint64, Post: n.postLate,
		Local:    faultyStore{Store: layout.LocalDir(n.disk, dataDir), node: n},
		Enabled:  func() bool { return s.enabled },
		Policies: func(context.Context) (retention.Policies, error) { return w.notes.policies(), nil },
		DeleteIdle: func(ctx context.Context, shard uint64, p retention.Policies, now int64) error {
			_, err := expiry.DeleteIdle(ctx, shards, shard, p, now)
			return err
		},
		Forward: func(ctx context.Context, shard uint64, due []retention.Erasure) error {
			return expiry.Forward(ctx, shards, shard, due)
		}}
	cfg.Messaging = n.topicRetention
	cfg.WriteColumns = columns.Write
	if s.useShared {
		cfg.Shared = faultyStore{Store: s.shared, node: n, shared: true}
	}
	if w.cluster != nil {
		cfg.Call = n.callArchiver
	}
	n.archiver = archiver.New(cfg)
	n.store.SetArchive(n.archiver.Store(), segment.NewCache(cacheBytes))
	for _, task := range n.archiver.Tasks() {
		n.spawn(func() {
			for {
				if task(context.Background()) {
					w.sleep(archiver.BusyInterval)
				} else {
					w.sleep(w.between(archiver.BusyInterval, archiver.Interval/2))
				}
			}
		})
	}
}

// killed is the panic that unwinds the coroutines of a dead node.
type killed struct{}

// spawn runs fn as a coroutine until the node dies. It gives up control only in [world.sleep].
func (n *node) spawn(fn func()) {
	w := n.world
	next, stop := iter.Pull(func(yield func(time.Duration) bool) {
		defer func() {
			switch p := recover(); p.(type) {
			case nil, killed:
			case runtime.Error: // iter.Pull would drop the coroutine's stack
				panic(fmt.Sprintf("%v\n%s", p, debug.Stack()))
			default:
				panic(p)
			}
		}()
		w.yield = yield
		fn()
	})
	n.coroutines = append(n.coroutines, stop)
	var resume func()
	resume = func() {
		d, more := next()
		synctest.Wait() // for the background work of a purge
		if w.yield = nil; more {
			n.after(d, resume)
		}
	}
	n.after(0, resume)
}

// sleep suspends the running coroutine. Outside of one, it takes no time.
func (w *world) sleep(d time.Duration) {
	if yield := w.yield; yield != nil {
		if !yield(d) {
			panic(killed{})
		}
		w.yield = yield
	}
}

// archiveDelay is sometimes long enough for a leader change, a move or a collection to come in between.
func (w *world) archiveDelay() time.Duration {
	if !w.healed && w.chance(0.01) {
		return w.between(0, 3*time.Second)
	}
	return w.between(100*time.Microsecond, 3*time.Millisecond)
}

func (n *node) callArchiver(ctx context.Context, to uint64, q *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error) {
	w, c := n.world, n.world.cluster
	w.sleep(w.archiveDelay())
	i, ok := c.on(to)
	if !ok || c.nodes[i] == nil || !c.nodes[i].alive || c.cut[n.id][i] || c.cut[i][n.id] {
		return nil, errNoLink
	}
	yield := w.yield
	w.yield = nil // the peer must not sleep on this node's coroutine, which could outlive it
	response, err := c.nodes[i].archiver.Serve(ctx, n.self, q)
	if w.yield = yield; !w.healed && w.chance(w.o.Faults.Drop) {
		return nil, errNoLink
	}
	return response, err
}

// postLate checks an archiver's input to a replica, and then delays or loses it.
func (n *node) postLate(shard uint64, input any) {
	w := n.world
	w.trace("n%d s%d archiver posts %+v", n.self, shard, input)
	switch h, _ := n.replicas.Get(shard).History(); in := input.(type) {
	case actors.ChangeManifest:
		w.storage.checkStored(n, h, in.Change)
		if w.storage.stallChildren && h.SplitIndex != 0 && !w.healed {
			return
		}
	case actors.Truncate:
		w.storage.checkTruncation(n, h, in.Index)
		if c := w.cluster; c != nil && c.spoiled != nil && c.spoiled.shard == shard {
			return // a diverged leader sends no Raft snapshots here, so the voter that outvotes it needs the log
		}
	}
	if w.healed || !w.chance(w.o.Faults.Drop) {
		n.after(w.archiveDelay(), func() { n.replicas.Get(shard).Post(input) })
	}
}
