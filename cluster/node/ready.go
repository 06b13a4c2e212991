package node

import (
	"errors"
	"slices"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/transport"
)

// Ready returns why the node should receive no traffic, or nil. A node is ready while it reaches the leader of at
// least one shard: requiring every shard would take all nodes out of a load balancer when one shard fails.
func (n *Node) Ready() error {
	if n.stopping.Load() {
		return routing.ErrStopping
	}
	if !slices.ContainsFunc(n.runners(), n.reachesLeader) {
		return errors.New("no shard has a leader that this node can reach: see granary status")
	}
	return nil
}

func (n *Node) reachesLeader(r *runner) bool {
	leader, known := n.leader(r.id)
	if known && leader == n.id {
		s, _ := r.stands()
		return s.leading && !n.stalls.stalled(r.id)
	}
	return known && slices.ContainsFunc(n.cluster.links.Peers(), func(p transport.Status) bool {
		return p.Node == leader && p.In && p.Out
	})
}
