package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/persistence"
)

// dataDir is the data folder on a node's disk.
const dataDir = "data"

// tickEvery is how often a node moves the clocks of its machines on, as in production.
const tickEvery = multiraft.TickInterval

// Memory of a store. Little is written in these worlds, and large buffers are cleared for nothing.
const (
	cacheBytes  = 4 << 20
	gatherBytes = 512 << 10
)

// node is one life of one node: from its start to its crash. What production does with goroutines happens here as events
// of the world, each a little later than its cause.
type node struct {
	world    *world
	id       int
	disk     *Disk
	store    *persistence.Store
	host     *replication.Host
	raft     *multiraft.Scheduler
	replicas *replica.Set
	meta     *replica.Meta // nil on a standalone node
	dir      *directory.Directory
	intake   *intake.Intake
	flow     *flow.Controller
	archiver *archiver.Archiver
	shards   []*shard
	alive    bool
	self     uint64 // id in the cluster
	links           // to the other nodes
	control
	raftTask task
	metaTask task
	gone     time.Duration // when it was no member any more; 0: it is
	led      int           // shards that lead
	work     []any         // for the Raft scheduler
	refused  bool          // a proposal was, and so all behind it may be
	conns    []*conn
	calls    []*subscribeCall
	fatal    string // what the store said when it could not go on
	broken   bool   // the store panicked, and may hold its locks for ever

	coroutines []func() // each stops one
}

// startNode opens what is on the disk and begins to lead.
func (w *world) startNode(id int, disk *Disk) (*node, error) {
	n := &node{world: w, id: id, disk: disk, alive: true}
	// a node may come back with another idea of which states stand in heads; it reads those of the node before
	inline := [...]int{0, 100, -1}[(w.o.Seed+w.starts)%3]
	w.starts++
	var err error
	n.store, err = persistence.Open(persistence.Options{Dir: dataDir, FS: disk, Shards: w.o.Shards, CacheBytes: cacheBytes, GatherBytes: gatherBytes, ReserveBytes: reserve,
		InlineBytes: inline, Fatal: n.storeFailed})
	if err != nil {
		return nil, err
	}
	if c := w.cluster; c != nil {
		if err := n.store.Join(clusterID, clusterName, c.ids[id], c.o.Shards); err != nil {
			return nil, errors.Join(err, n.store.Close())
		}
		n.meta = &replica.Meta{Wake: n.metaTask.wake}
		n.metaTask = task{node: n, run: func() { n.execute(n.meta.Run(n.clock())); w.dies(n) }}
	}
	n.self = n.store.Identity().NodeID
	n.host = replication.NewHost(n.self)
	n.host.MaxInflight = inflight
	n.raft, n.raftTask = multiraft.New(n.self, n.host, n.store), task{node: n, run: n.runRaft}
	n.dir = directory.New(func() int64 { return w.clock().UnixMicro() })
	if err := n.openReplicas(); err != nil {
		n.alive = false
		return nil, errors.Join(err, n.store.Close())
	}
	n.intake = intake.New(w.catalog, n.replicas.Table)
	n.flow = flow.New(func(d time.Duration) { n.after(d, func() { n.flow.Tick(w.clock()) }) })
	n.join()
	n.startArchiver()
	n.checkSpace()
	n.after(tickEvery, n.tick)
	return n, nil
}

// storeFailed is the store's last word. It may come from a goroutine of the store, which must not go on.
func (n *node) storeFailed(what string) {
	n.fatal = what
	panic(stored(what))
}

type stored string

// after does something in this life of the node.
func (n *node) after(d time.Duration, fn func()) {
	n.world.after(d, func() {
		if n.alive {
			fn()
		}
	})
}

// clock is the node's own, in Unix microseconds.
func (n *node) clock() int64 { return n.world.clock().Add(n.world.skews[n.id]).UnixMicro() }

func (n *node) tick() {
	n.toRaft(multiraft.Tick{})
	for _, s := range n.shards {
		s.Post(actors.Tick{})
	}
	n.checkSpace()
	if err := n.store.Damaged(); err != nil && !n.world.damaged(n, err.Error()) {
		n.world.fail("n%d tells of damage that is not there, or does not name it: %v", n.self, err)
	}
	n.after(tickEvery, n.tick)
}

func (n *node) checkSpace() {
	if _, err := n.store.CheckSpace(); err != nil {
		n.world.fail("free space: %v", err)
	}
}

// served looks at an answer before it is given: one that tells of damage must name it.
func (n *node) served(o actors.Outcome, why string) {
	if o == actors.Corrupt && !n.world.storage.explains(why) && !n.world.damaged(n, why) {
		n.world.fail("n%d tells of damage that is not there, or does not name it: %s", n.self, why)
	}
}

// quiet tells whether all that came in is committed, answered and passed on.
func (n *node) quiet() bool {
	for _, s := range n.shards {
		if !s.quiet() {
			return false
		}
	}
	return !n.raftTask.due && !n.raft.Appending() && !n.metaTask.due && !n.rebalancing &&
		(n.meta == nil || n.meta.Machine() == nil || n.meta.Machine().Quiet())
}

// restless tells what of a node is not quiet.
func (n *node) restless() string {
	why := fmt.Sprintf("n%d: %d pieces of work", n.self, len(n.work))
	for _, s := range n.shards {
		if !s.quiet() {
			st, _ := n.host.Status(s.Shard)
			why += fmt.Sprintf("; s%d: %+v", s.Shard, s.Status())
			if m := s.Machine(); m != nil {
				why += fmt.Sprintf(", leading %t in term %d, applied %d, settled %t, the group is %+v", m.Leading(), m.Term(), m.Applied(), m.Settled(), st)
			}
		}
	}
	return why
}

// bury ends what is left of a life: nothing of it may happen any more.
func (n *node) bury() {
	n.alive = false
	for _, c := range n.conns {
		c.cut()
	}
	for _, c := range n.calls {
		c.cut()
	}
	n.conns, n.calls = nil, nil
	n.leave()
	if n.fatal == "" {
		_ = n.raft.Close()
	}
	if n.broken {
		return
	}
	// into files that no one will see again, and after a fatal error with a complaint
	defer func() { _ = recover() }()
	_ = n.store.Close()
}

// close stops a node as an operator would.
func (n *node) close() error {
	n.alive = false
	n.leave()
	for _, s := range n.shards {
		if m := s.Machine(); m != nil {
			if err := m.Close(); err != nil {
				return err
			}
			m.Abandon(&actors.Effects{})
		}
	}
	if err := n.raft.Close(); err != nil {
		return err
	}
	return n.store.Close()
}

var _ vfs.FS = (*Disk)(nil)
