package node

import (
	"errors"
	"slices"

	"github.com/granary-dev/granary/cluster/routing"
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
		return s.leading
	}
	return known
}
