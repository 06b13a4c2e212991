package node

import (
	"context"
	"time"

	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// Leads tells whether a node leads a shard, as far as it knows.
func (n *Node) Leads(shard uint64) bool {
	leader, ok := n.engine.Leader(shard)
	return ok && leader == n.engine.Node
}

// HandsOver tells whether a node leads a shard that another one could take over.
func (n *Node) HandsOver(shard uint64) bool {
	for _, g := range n.dir.Groups().Led {
		if g.Shard == shard && leadership.Successor(&g.Group, n.dir.LeaderRank, nil, func(uint64) bool { return true }) != 0 {
			return true
		}
	}
	return false
}

func (n *Node) holds(shard uint64) (id uint64, failed bool) {
	st := n.engine.Get(shard).Status()
	return st.ID, st.Err != nil
}

func (n *Node) degraded() string { return n.cluster.control.Health.Degraded() }

func (n *Node) prepare(ctx context.Context, shard, to uint64) bool {
	return n.cluster.control.Prepare(ctx, leadership.Move{Shard: shard, To: to}, 10*time.Second)
}

func (n *Node) transfer(ctx context.Context, shard, to uint64) bool {
	return n.cluster.control.Transfer(ctx, leadership.Move{Shard: shard, To: to})
}

func (n *Node) blockRaft() (release func()) {
	gate := make(chan struct{})
	n.engine.Submit(multiraft.Transfer{Done: func(error) { <-gate }})
	return func() { close(gate) }
}

// Engine is for tests of the settings that tuning changes.
func (n *Node) Engine() *engine.Engine { return n.engine }
