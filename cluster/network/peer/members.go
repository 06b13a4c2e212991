package peer

import (
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
)

// PlacementChanged drops the links to former members.
func (n *Network) PlacementChanged(t *placement.Table) {
	self := n.Self().Node
	n.sole.Store(t.BootstrapVoters == 0 && t.Member(self) != nil && n.dir.Size() == 1)
	for m := range t.Nodes() {
		if m.ID != self && !m.Member() {
			go n.Links.Forget(m.ID) // waits for the link's goroutine
		}
	}
}

// SoleMember reports whether the cluster has no other member and expects none.
func (n *Network) SoleMember() bool { return n.sole.Load() }

// Seen returns this cluster's nodes in gossip, which may also carry another cluster with the same name and node ids.
func (n *Network) Seen() []membership.Member {
	own := n.Self().ClusterID
	return slices.DeleteFunc(n.Members.Members(), func(m membership.Member) bool {
		return m.Node == 0 || m.Cluster != own
	})
}

func (n *Network) registered(node uint64) *placement.Node {
	if t := n.dir.Placement(); t != nil {
		return t.Node(node)
	}
	return nil
}

// Address returns a member's peer address from gossip, or else from its last registration.
func (n *Network) Address(node uint64) (string, bool) {
	known := n.registered(node)
	if n.Left.Load() || known != nil && !known.Member() {
		return "", false
	}
	for _, m := range n.Seen() {
		if m.Node == node && m.PeerAddress != "" && m.Status.Up() {
			return m.PeerAddress, true
		}
	}
	if known == nil {
		return "", false
	}
	return known.Peer, known.Peer != ""
}

// checkPeer returns why a node may not link. An unknown one may, because the local table can be stale.
func (n *Network) checkPeer(h transport.Hello) error {
	switch known := n.registered(h.Node); {
	case h.ClusterID == 0 || h.Node == 0:
		return fmt.Errorf("%v is not a member yet", h)
	case h.ClusterID != n.Self().ClusterID:
		return fmt.Errorf("%v belongs to another cluster", h)
	case known == nil:
	case !known.Member():
		return fmt.Errorf("%v left the cluster (drained, removed or replaced): "+
			"start with an empty data directory to join as a new node", h)
	case h.Epoch < known.Epoch:
		return fmt.Errorf("%v previously started with epoch %d but now reports %d: "+
			"its data directory is a copy or was rolled back", h, known.Epoch, h.Epoch)
	case h.Epoch == known.Epoch && h.Nonce != known.Nonce:
		return fmt.Errorf("%v is running twice, on copies of the same data directory", h)
	}
	return nil
}

// Linked reports whether a node is linked in both directions.
func (n *Network) Linked(node uint64) bool {
	return slices.ContainsFunc(n.Links.Peers(), func(p transport.Status) bool { return p.Node == node && p.In && p.Out })
}

// Stopping returns the nodes that have announced their shutdown.
func (n *Network) Stopping() map[uint64]bool {
	nodes := map[uint64]bool{}
	for _, m := range n.Seen() {
		if m.Leaving {
			nodes[m.Node] = true
		}
	}
	return nodes
}

// Alone reports whether every other node is down or stopping.
func (n *Network) Alone() bool {
	return !slices.ContainsFunc(n.Seen(), func(m membership.Member) bool {
		return !m.Self && !m.Leaving && m.Status == membership.Alive
	})
}

// PlannerInput combines the directory with gossip. The directory must have a placement table.
func (n *Network) PlannerInput() placement.View {
	t, nodes := n.dir.Placement(), map[uint64]placement.NodeView{}
	if time.Since(n.Started) >= unseenTimeout {
		for m := range t.Members() {
			nodes[m.ID] = placement.NodeView{Liveness: placement.Dead, Since: n.ClusterTime(n.Started).UnixMicro()}
		}
	}
	for _, m := range n.Seen() {
		liveness := placement.Suspect // receives nothing new
		switch {
		case !m.Self && (m.Status == membership.Dead || m.Status == membership.Left):
			liveness = placement.Dead
		case !m.Leaving && (m.Self || m.Status == membership.Alive):
			liveness = placement.Alive
		}
		nodes[m.Node] = placement.NodeView{Liveness: liveness, Since: n.ClusterTime(m.Since).UnixMicro()}
	}
	return n.dir.PlannerInput(t, nodes)
}
