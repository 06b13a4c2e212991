package node

import (
	"sync/atomic"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/persistence"
)

// Limits of what waits within a node, in bytes. A leader sends a follower 2 MiB of a shard's log ahead of its answers
// (cluster/replication), and as much to a node as its link queues (transport.Limits.RaftQueue); these are for what has come.
const (
	// maxWaiting of committed entries may wait for one shard before it is held, and maxWaitingAll for all shards of the node; a
	// shard that is held is given 2 MiB more at most. Each has room for minWaiting, whatever the others take.
	maxWaiting    = 4 << 20
	maxWaitingAll = 64 << 20
	minWaiting    = 64 << 10
	// maxUnstepped of the messages of one node may wait for the commit loop, which may be writing. What comes beyond is dropped,
	// and sent again by Raft. Those that the loop has in hand count no more.
	maxUnstepped = 32 << 20
	// Entries above largeEntry have their own limit, so that they and ordinary messages do not displace each other.
	largeEntry        = 4 << 20
	maxUnsteppedLarge = 512 << 20
	// itemBytes is what an entry or a message takes beside its data.
	itemBytes = 64
)

// pace keeps what groups hand to their shards within what these can take: what a shard has no room for stays on disk.
type pace struct {
	waiting atomic.Int64  // bytes that wait for all shards
	holds   atomic.Uint64 // times that a shard was held
	dropped atomic.Uint64 // messages
	held    map[uint64]bool
}

// give hands a shard committed entries.
func (c *committer) give(shard uint64, in *actors.Committed) {
	if shard == persistence.MetaShard { // its commands are few and small
		c.node.toGroup(shard, in)
		return
	}
	r, n := c.node.runner(shard), committedBytes(in)
	r.waiting.Add(n)
	c.pace.waiting.Add(n)
	r.post(in)
	if c.mayTake(r, maxWaiting, maxWaitingAll) {
		return
	}
	if !c.pace.held[shard] {
		c.pace.held[shard] = true
		c.pace.holds.Add(1)
	}
	r.held.Store(true)
	if err := c.host.Hold(shard, true); err != nil { // to hold asks nothing of Raft
		c.node.fail(err)
	}
	if r.waiting.Load() == 0 { // it took all before it could see that it is held
		c.post(work{shard: shard, room: true})
	}
}

// mayTake tells whether a shard has room, with one and all as the limits.
func (c *committer) mayTake(r *runner, one, all int64) bool {
	n := r.waiting.Load()
	return n <= one && (n <= minWaiting || c.pace.waiting.Load() <= all)
}

// took notes that a shard has applied entries. Its goroutine calls it.
func (c *committer) took(r *runner, in *actors.Committed) {
	n := committedBytes(in)
	c.pace.waiting.Add(-n)
	if r.waiting.Add(-n) <= maxWaiting/2 && r.held.CompareAndSwap(true, false) {
		c.post(work{shard: r.id, room: true})
	}
}

// goOn lets the shards go on that are held and have room. Most have said so themselves; some waited for others.
func (c *committer) goOn() error {
	for shard := range c.pace.held {
		if err := c.goOnOne(shard); err != nil {
			return err
		}
	}
	return nil
}

func (c *committer) goOnOne(shard uint64) error {
	r := c.node.runner(shard)
	if !c.pace.held[shard] {
		return nil
	}
	if !c.mayTake(r, maxWaiting/2, maxWaitingAll*3/4) {
		r.held.Store(true) // the next tick looks again, if it has room by then
		return nil
	}
	delete(c.pace.held, shard)
	r.held.Store(false)
	return c.host.Hold(shard, false)
}

// backlog is the size of one node's messages that wait for the commit loop.
type backlog struct{ ordinary, large int }

// take queues messages of another node, unless too much of it waits.
func (c *committer) take(from uint64, messages []transport.RaftMessage) {
	c.answerHeartbeats(from, messages)
	n, large := 0, 0
	for _, m := range messages {
		n += itemBytes
		for _, e := range m.M.GetEntries() {
			if size := len(e.GetData()); size > largeEntry {
				large += size
			} else {
				n += itemBytes + size
			}
		}
	}
	c.mu.Lock()
	at := c.from[from]
	if at.ordinary > 0 && at.ordinary+n > maxUnstepped || large > 0 && at.large > maxUnsteppedLarge {
		c.mu.Unlock()
		c.pace.dropped.Add(uint64(len(messages)))
		return
	}
	c.from[from] = backlog{at.ordinary + n, at.large + large}
	c.mu.Unlock()
	c.post(work{raft: messages})
}

func committedBytes(in *actors.Committed) (n int64) {
	for _, e := range in.Entries {
		n += itemBytes + int64(len(e.GetData()))
	}
	return n
}
