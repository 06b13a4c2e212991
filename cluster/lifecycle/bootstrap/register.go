package bootstrap

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/internal/retry"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// ignoredAfter is how long a node's reports may fail before it checks that it is still a member.
	ignoredAfter = 10 * time.Second
	// seedCheckPeriod is how long after registering a node watches for seeds of another cluster.
	seedCheckPeriod = 5 * time.Second
)

// Register registers this start with the meta group. An error means that the node must not run.
func (b *Bootstrapper) Register(ctx context.Context) error {
	start, registered := time.Now(), time.Time{}
	for registered.IsZero() || b.net.ExpectsPeers && time.Since(registered) < seedCheckPeriod {
		if err := b.checkSeeds(ctx); err != nil {
			return err
		}
		if registered.IsZero() {
			if err := b.tryRegister(ctx); err == nil {
				registered = time.Now()
				h := b.net.Self()
				b.cfg.Logger.Info("registered with the cluster", "cluster", h.ClusterName, "node", h.Node, "epoch", h.Epoch)
			} else if permanent(err, time.Since(start) > b.cfg.NameTimeout) {
				return rejected(err)
			}
		}
		if !retry.Sleep(ctx, peer.RetryInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// WatchMembership returns an error if the node was removed while it was unreachable, which nobody would tell it.
func (b *Bootstrapper) WatchMembership(ctx context.Context, lastReport func() time.Time, drained <-chan struct{},
) error {
	for retry.Sleep(ctx, ignoredAfter/2) {
		select {
		case <-drained:
			return nil
		default:
		}
		if time.Since(lastReport()) >= ignoredAfter {
			if err := b.tryRegister(ctx); permanent(err, false) {
				return rejected(err)
			}
		}
	}
	return nil
}

// tryRegister falls back to any member, because a node that all peers refuse never learns the meta leader.
func (b *Bootstrapper) tryRegister(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	self, request := b.net.Self(), &peerv1.BootRequest{Store: b.net.StoreID[:], Place: b.net.Place()}
	err := ignoreReusedAddress(b.net.Try(ctx, bootCommand(self, request)))
	for _, m := range b.net.Seen() {
		if err == nil || permanent(err, true) {
			break
		}
		if m.Node != self.Node && m.Status.Up() {
			_, err = b.net.Links.Boot(ctx, m.PeerAddress, request)
			err = ignoreReusedAddress(err)
		}
	}
	return err
}

func bootCommand(h transport.Hello, r *peerv1.BootRequest) *metav1.Command {
	return &metav1.Command{What: &metav1.Command_Boot{Boot: &metav1.Boot{Node: h.Node, Epoch: h.Epoch, Nonce: h.Nonce,
		Info: nodeInfo(h, r.GetStore(), r.GetPlace())}}}
}

// Boot implements [transport.Control].
func (b *Bootstrapper) Boot(ctx context.Context, from transport.Hello, r *peerv1.BootRequest,
) (*peerv1.BootResponse, error) {
	_, err := b.relay(ctx, bootCommand(from, r))
	return &peerv1.BootResponse{}, err
}

// checkSeeds fails if every seed is up and belongs to another cluster with the same name.
func (b *Bootstrapper) checkSeeds(ctx context.Context) error {
	members, own := b.net.Members.Members(), b.net.Self().ClusterID
	if !slices.ContainsFunc(members, func(m membership.Member) bool { return m.Cluster != own && m.Cluster != 0 }) {
		return nil
	}
	if b.Superseded() {
		return b.Fence()
	}
	other := clusterOfSeeds(own, resolve(ctx, b.net.Gossip.Seeds), members)
	if other == 0 || other == b.store.Identity().Replaces {
		return nil
	}
	return fmt.Errorf("data directory %s belongs to cluster %q (%016x), but the nodes at %s belong to a different "+
		"cluster with that name (%016x): correct join or use an empty directory",
		b.cfg.DataDir, b.net.Gossip.Cluster, own, b.seeds(), other)
}

// resolve returns nil unless every seed resolves.
func resolve(ctx context.Context, seeds []string) (addresses []string) {
	ctx, cancel := context.WithTimeout(ctx, peer.PingTimeout)
	defer cancel()
	for _, seed := range seeds {
		host, port, err := net.SplitHostPort(seed)
		if err != nil {
			return nil
		}
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return nil
		}
		for _, ip := range ips {
			addresses = append(addresses, net.JoinHostPort(ip, port))
		}
	}
	return addresses
}

// clusterOfSeeds returns another cluster's id, or 0 if any seed or any node ever seen may belong to this one.
func clusterOfSeeds(own uint64, seeds []string, members []membership.Member) (other uint64) {
	clusters, self := map[string]uint64{}, ""
	for _, m := range members {
		switch {
		case m.Self:
			self = m.Address
		case m.Cluster == own:
			return 0
		case m.Status == membership.Alive:
			clusters[m.Address] = m.Cluster
		}
	}
	for _, seed := range seeds {
		if seed == self {
			continue
		}
		if other = clusters[seed]; other == 0 {
			return 0
		}
	}
	return other
}

// CheckNotCopy fails if this node already runs at its registered address. A copy would displace it as a newer start.
func (b *Bootstrapper) CheckNotCopy(ctx context.Context) error {
	self, t := b.net.Self(), b.dir.Placement()
	if t == nil || t.Node(self.Node) == nil || t.Node(self.Node).Peer == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout) // a busy owner must not pass for a stopped one
	defer cancel()
	addr := t.Node(self.Node).Peer
	h, err := b.net.Links.Hello(ctx, addr)
	if err == nil && h.ClusterID == self.ClusterID && h.Node == self.Node && h.Nonce != self.Nonce {
		return fmt.Errorf("data directory %s is a copy: its owner, node %d, is running at %s; to add a node, "+
			"start with an empty directory and a different node.name", b.cfg.DataDir, self.Node, addr)
	}
	return nil
}
