package node

import (
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/nodetls"
)

// ClusterOptions say how a node is one of several. Plain data: what of it goes together was checked by whoever read it.
// The zero value is a node on its own that nobody joins.
type ClusterOptions struct {
	// Name of the cluster. It labels gossip, and nodes of another name are refused; "granary" by default.
	Name string
	// NodeName is what people call this node, and Zone what fails together with it. Both may be empty, and decide nothing
	// by themselves.
	NodeName, Zone string
	// ListenPeer and ListenGossip are the HOST:PORT at which other nodes are listened to; gossip by TCP and UDP.
	ListenPeer, ListenGossip string
	// AdvertiseAPI, AdvertisePeer and AdvertiseGossip are the HOST:PORT by which clients and nodes reach this one. Empty:
	// as it listens.
	AdvertiseAPI, AdvertisePeer, AdvertiseGossip string
	// Seeds are gossip addresses of other nodes, of which one that answers is enough; its own may be among them. An
	// empty node with seeds never forms a cluster alone.
	Seeds []string
	// Expect is how many empty nodes form a new cluster together. With seeds and 0 the node joins one that is there;
	// without seeds it is 0 or 1, and the node forms a cluster of one. A node that is in a cluster does not look at it.
	Expect int
	// GossipKey encrypts gossip, 32 bytes. Nil needs Insecure, if the node is to have company: without either it is a
	// cluster of one that nobody can join, and its peer and gossip ports stay closed.
	GossipKey []byte
	// Gossip rotates the gossip key.
	Gossip membership.Encryption
	// TLS secures the API and peer ports. Nil means plaintext.
	TLS *nodetls.Store
	// Insecure allows gossip without a key.
	Insecure bool
	// ReplicationFactor of a cluster that is formed: 1, 3 or 5; 3 by default. A cluster keeps the one it has,
	// and a node with another does not start.
	ReplicationFactor int
	// AgreeEvery is the pause between two comparisons of a shard's replicas while it takes entries; 5 s by default, and twelve
	// times that while it takes none.
	AgreeEvery time.Duration

	// goarch that the node says it runs on, and how long it waits for a name that another node has. Tests set them.
	goarch       string
	namePatience time.Duration
	// growsWithoutSeeds lets a test choose the first node without restarting it.
	growsWithoutSeeds bool
}

// Several tells whether the node is to have company from the start on.
func (o *ClusterOptions) Several() bool { return len(o.Seeds) > 0 || o.Expect > 1 }

// alone reports whether the node must stay the only member. It would bootstrap again after a disk loss.
func (o *ClusterOptions) alone() bool { return !o.Several() && !o.growsWithoutSeeds }

// founders is how many empty nodes form a cluster together; 0: this one only joins. With seeds none forms one alone.
func (o *ClusterOptions) founders() int {
	if o.Expect <= 1 && len(o.Seeds) > 0 {
		return 0
	}
	return max(o.Expect, 1)
}

// company tells whether others may ever join: without a key, and without saying that none is needed, the ports for other
// nodes stay closed.
func (o *ClusterOptions) company() bool {
	return o.ListenPeer != "" && (o.GossipKey != nil || o.Insecure || o.Several())
}
