// Package split divides a shard while it serves.
//
// The meta group records a pending split. Every replica makes a [Copy], keeps it current and reports it to the leader,
// which then proposes the split. Applying that entry turns each copy into a replica of the new shard. A replica
// without a copy makes one at that point. Finally the meta group records the new shard.
package split

import (
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// readyTTL is how long the report of a copy counts. Nodes repeat it.
const readyTTL = 2 * time.Second

// Coordinator decides a node's next step in the pending split. It is safe for concurrent use.
type Coordinator struct {
	mu    sync.Mutex
	child uint64
	ready map[uint64]int64 // time of the last report, by node
}

// Step is what a node does next. The zero value means nothing.
type Step struct {
	Parent   uint64
	Division entry.Division
	// Prepare asks the local replica for a copy, and Propose asks it to propose the split.
	Prepare, Propose bool
	// End is a command for the meta group.
	End *metav1.Command
}

// Copied records that a node's copy is current. Times are in microseconds.
func (c *Coordinator) Copied(now int64, node, child uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ready == nil || c.child != child {
		c.child, c.ready = child, map[uint64]int64{}
	}
	c.ready[node] = now
}

// Next returns the next step. Steps are idempotent and repeat until they take effect.
func (c *Coordinator) Next(now int64, t *placement.Table, routes routing.Table, groups *multiraft.View) Step {
	parent := t.Parting()
	if parent == nil {
		return Step{}
	}
	// Every node that applied the split reports it: the current leader may have skipped it with a Raft snapshot.
	if _, half, applied := routes.Parent(parent.Gives); applied {
		end := &metav1.EndSplit{Shard: half.Shard, Index: half.Index}
		return Step{End: &metav1.Command{What: &metav1.Command_EndSplit{EndSplit: end}}}
	}
	step := Step{Parent: parent.ID, Prepare: true, Division: entry.Division{
		Shard: parent.Gives, First: parent.FirstHash, Middle: parent.GivesFrom, Last: t.LastHash(parent)}}
	if g := groups.Group(parent.ID); g != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		step.Propose, _ = placement.Parts(parent, g.Group, func(id uint64) bool {
			at, ok := c.ready[placement.NodeOf(id)]
			return ok && c.child == parent.Gives && now-at <= readyTTL.Microseconds()
		})
	}
	return step
}
