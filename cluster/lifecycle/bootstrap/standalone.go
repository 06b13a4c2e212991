package bootstrap

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/cluster/network/membership"
)

// hasData reports whether a node is a member, or brings a standalone node's data. An empty node that sees one never
// bootstraps a cluster.
func hasData(m membership.Member) bool { return m.Cluster != 0 || m.Node != 0 }

// checkOnlyData refuses to turn a standalone node into a cluster if its seeds lead to another node with data. The
// directory can then still run standalone.
func (b *Bootstrapper) checkOnlyData(ctx context.Context) error {
	b.cfg.Waiting("checking that the nodes at the join addresses are empty")
	select {
	case <-b.net.Members.SeedsTried():
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, m := range b.net.Members.Processes() { // a copy of this directory counts too
		if m.Address == b.net.Members.Address() || !m.Status.Up() || !hasData(m) {
			continue
		}
		other := "has its own data"
		if m.Cluster != 0 {
			other = "already belongs to a cluster"
		}
		return fmt.Errorf("data directory %s has a standalone node's data, but the node at %s %s, and the two cannot "+
			"be merged. To keep this node's data, stop the other nodes, start this one, and then start them with "+
			"empty directories. To join them instead, give this node an empty directory", b.cfg.DataDir, m.Address, other)
	}
	return nil
}
