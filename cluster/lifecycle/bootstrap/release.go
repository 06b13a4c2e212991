package bootstrap

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
)

// CheckSameRelease fails if a member is running another release. Data below the [versions.Floor] needs this, because
// the members would disagree on which versions are active.
func (b *Bootstrapper) CheckSameRelease(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	self := b.net.Self()
	var group errgroup.Group
	for m := range b.dir.Placement().Members() {
		addr, known := b.net.Address(m.ID)
		if m.ID == self.Node || !known {
			continue
		}
		group.Go(func() error {
			h, err := b.net.Links.Hello(ctx, addr)
			differs := err == nil && h.ClusterID == self.ClusterID && h.Version != self.Version
			if !differs && refusalOf(err).Reason != transport.OtherVersion {
				return nil
			}
			return fmt.Errorf("cannot upgrade node by node: the cluster's active versions are older than those of %[1]s, "+
				"and node %[2]d (%[3]s) is running another release. Stop all nodes, and then start each with this binary; or "+
				"upgrade every node to %[1]s first, and run granary upgrade finalize", versions.FloorRelease, m.ID, m.Name)
		})
	}
	return group.Wait()
}
