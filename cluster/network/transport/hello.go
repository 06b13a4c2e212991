package transport

import (
	"errors"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// protocol that this package speaks.
const protocol = 1

// versionPrefix precedes the version in a handshake. Releases up to 0.5.0 send neither it nor their number.
const versionPrefix = "granary/"

// upgradeSteps is the remedy for releases that cannot run in one cluster.
const upgradeSteps = "a rolling upgrade works only from the previous release; " +
	"stop all nodes, and then start each with the newer binary"

// Hello is who a node says it is.
type Hello struct {
	// ClusterID is random and made when the cluster is formed; 0 while the node belongs to none.
	ClusterID uint64
	// ClusterName is the label from the configuration.
	ClusterName string
	// Node is the id of the node; 0 while it has none.
	Node uint64
	// Epoch counts the starts of its data folder.
	Epoch uint64
	// Nonce is drawn at each start, so that two processes on copies of a folder differ.
	Nonce uint64
	// GOARCH that it was built for.
	GOARCH string
	// Version of Granary, like "v0.3.1". One without numbers goes with every other.
	Version string
}

func (h Hello) proto() *peerv1.Hello {
	return &peerv1.Hello{Protocol: protocol, ClusterId: h.ClusterID, ClusterName: h.ClusterName, Node: h.Node, Epoch: h.Epoch,
		Nonce: h.Nonce, Goarch: h.GOARCH, Version: versionPrefix + h.Version}
}

func helloOf(m *peerv1.Hello) Hello {
	return Hello{ClusterID: m.GetClusterId(), ClusterName: m.GetClusterName(), Node: m.GetNode(), Epoch: m.GetEpoch(),
		Nonce: m.GetNonce(), GOARCH: m.GetGoarch(), Version: strings.TrimPrefix(m.GetVersion(), versionPrefix)}
}

// String names the node as refusals do.
func (h Hello) String() string {
	if h.Node == 0 {
		return "a node without an id"
	}
	return "node " + strconv.FormatUint(h.Node, 10)
}

// compare tells why two nodes do not go together; nil if they do. A node of no cluster yet goes with any of its name.
func compare(self Hello, m *peerv1.Hello) error {
	peer := helloOf(m)
	switch {
	case m.GetProtocol() != protocol:
		return refuse(codes.FailedPrecondition, OtherProtocol, "%v uses protocol %d, but %v uses protocol %d", peer,
			m.GetProtocol(), self, protocol)
	case peer.ClusterName != self.ClusterName:
		return refuse(codes.FailedPrecondition, OtherCluster, "%v belongs to cluster %q, but %v belongs to cluster %q",
			peer, peer.ClusterName, self, self.ClusterName)
	case peer.ClusterID != self.ClusterID && peer.ClusterID != 0 && self.ClusterID != 0:
		return refuse(codes.FailedPrecondition, OtherCluster,
			"%v belongs to cluster %016x, but %v belongs to cluster %016x; both are named %q", peer, peer.ClusterID,
			self, self.ClusterID, self.ClusterName)
	case peer.GOARCH != self.GOARCH:
		return refuse(codes.FailedPrecondition, OtherProcessor,
			"%v runs on %s, but %v runs on %s: all nodes need the same GOARCH; run the same build on each", peer,
			peer.GOARCH, self, self.GOARCH)
	case !strings.HasPrefix(m.GetVersion(), versionPrefix):
		return refuse(codes.FailedPrecondition, OtherVersion, "%v runs Granary 0.5.0 or earlier, but %v runs %s: %s",
			peer, self, self.Version, upgradeSteps)
	case !goTogether(peer.Version, self.Version):
		return refuse(codes.FailedPrecondition, OtherVersion, "%v runs Granary %s, but %v runs %s: %s",
			peer, peer.Version, self, self.Version, upgradeSteps)
	}
	return nil
}

// goTogether tells whether two versions may be in one cluster.
func goTogether(a, b string) bool {
	majorA, minorA, okA := numbers(a)
	majorB, minorB, okB := numbers(b)
	if !okA || !okB {
		return true
	}
	return majorA == majorB && max(minorA, minorB)-min(minorA, minorB) <= 1
}

// numbers are the first two of a version.
func numbers(version string) (major, minor uint64, ok bool) {
	first, rest, _ := strings.Cut(strings.TrimPrefix(version, "v"), ".")
	second, _, _ := strings.Cut(rest, ".")
	second, _, _ = strings.Cut(second, "-")
	major, err := strconv.ParseUint(first, 10, 32)
	if err != nil {
		return 0, 0, false
	}
	minor, err = strconv.ParseUint(second, 10, 32)
	return major, minor, err == nil
}

// seen is the newest start of a node that this node has met.
type seen struct{ epoch, nonce uint64 }

// meet compares a start of a node with the newest one that was seen.
func (s seen) meet(peer Hello) error {
	switch {
	case peer.Epoch < s.epoch:
		return refuse(codes.FailedPrecondition, OldEpoch,
			"%v previously connected with boot epoch %d but now reports %d: "+
				"it is running on an older copy of its data directory", peer, s.epoch, peer.Epoch)
	case peer.Epoch == s.epoch && peer.Nonce != s.nonce:
		return refuse(codes.FailedPrecondition, ClonedFolder,
			"two processes claim to be %v with boot epoch %d: one is running on a copy of the other's data directory",
			peer, s.epoch)
	}
	return nil
}

// admit checks who wants to link, or answers a link: a node of this cluster, not this one, no copy of one, and one that
// the owner takes. A start that is newer than all before cuts what is left of those.
func (t *Transport) admit(m *peerv1.Hello) (Hello, error) {
	peer, self := helloOf(m), t.Self()
	if err := compare(self, m); err != nil {
		return peer, err
	}
	switch {
	case self.Node == 0 || self.ClusterID == 0:
		return peer, refuse(codes.FailedPrecondition, NoCluster,
			"%v has not joined a cluster yet, so %v cannot connect to it", self, peer)
	case peer.Node == 0 || peer.ClusterID == 0:
		return peer, refuse(codes.FailedPrecondition, NoCluster,
			"%v has not joined a cluster yet, so it cannot connect to %v", peer, self)
	case peer.Node == self.Node && peer.Epoch == self.Epoch && peer.Nonce == self.Nonce:
		return peer, refuse(codes.FailedPrecondition, OtherNode,
			"%v connected to itself: its own address was given as another node's", peer)
	case peer.Node == self.Node:
		return peer, refuse(codes.FailedPrecondition, ClonedFolder,
			"another process claims to be this node, %v: one is running on a copy of the other's data directory", peer)
	}
	if t.o.Check != nil {
		if err := t.o.Check(peer); err != nil {
			var r *Refusal
			if !errors.As(err, &r) {
				r = refuse(codes.FailedPrecondition, NotMember, "%s", err)
			}
			return peer, r
		}
	}
	t.mu.Lock()
	last, known := t.seen[peer.Node]
	if known {
		if err := last.meet(peer); err != nil {
			t.mu.Unlock()
			return peer, err
		}
	}
	t.seen[peer.Node] = seen{peer.Epoch, peer.Nonce}
	t.mu.Unlock()
	if p := t.peer(peer.Node); p != nil {
		p.meet(peer)
	}
	return peer, nil
}
