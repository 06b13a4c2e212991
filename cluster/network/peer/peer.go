// Package peer connects a node to the other nodes. [Network] has gossip, links, clocks and the way to the meta leader;
// [Endpoint] carries the engine's traffic.
package peer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
	"google.golang.org/grpc/credentials"

	"github.com/granary-dev/granary/cluster/network/linkhealth"
	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/clusterclock"
	"github.com/granary-dev/granary/internal/fdlimit"
	"github.com/granary-dev/granary/internal/network"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// RetryInterval is the pause between two attempts of a control call.
	RetryInterval = 250 * time.Millisecond
	// CallTimeout limits one control call.
	CallTimeout = 5 * time.Second
	// PingTimeout limits a control call that needs no commit.
	PingTimeout = time.Second
	// unseenTimeout is how long after startup a member that gossip has never seen counts as dead.
	unseenTimeout = 10 * time.Second
)

// Config describes this node to its peers.
type Config struct {
	// Gossip has everything but what depends on the store and the peer port.
	Gossip                   membership.Options
	NodeName, GOARCH, Listen string
	// Credentials secure every connection between nodes.
	Credentials credentials.TransportCredentials
	// ExpectsPeers is set unless the node may form a cluster alone.
	ExpectsPeers bool
	// Advertise returns the address to announce for the bound peer port.
	Advertise func(bound string) string
	// Clock is the cluster's time, and LocalTime the uncorrected one.
	Clock     *clusterclock.Clock
	LocalTime func() time.Time
}

// Network is a node's access to its cluster. It is safe for concurrent use.
type Network struct {
	Config
	// BringsData is set if the node started with the data of a standalone node or of a restore.
	BringsData bool

	StoreID placement.StoreID
	// Nonce distinguishes processes on copies of one data directory.
	Nonce   uint64
	Started time.Time // monotonic
	// Links and Members are valid after Open.
	Links   *transport.Transport
	Members *membership.Membership
	// Left is set when a drained node is no longer a member.
	Left atomic.Bool
	// ForeignLink is set when a member of another cluster has tried to link.
	ForeignLink atomic.Bool

	store   *persistence.Store
	dir     *directory.Directory
	meta    *replica.Meta
	tasks   *tasks.Group
	log     *slog.Logger
	self    atomic.Pointer[transport.Hello]
	monitor atomic.Pointer[linkhealth.Monitor] // nil until the node is a member
	sole    atomic.Bool
	joining bool // the store had no node id at startup
	serving sync.WaitGroup
}

// New checks that the engine's store fits the configuration.
func New(cfg Config, e *engine.Engine) (*Network, error) {
	id := e.Store.Identity()
	storeID, ok := ParseStoreID(id.StoreID)
	if !ok {
		return nil, fmt.Errorf("data directory %s: store id %q is corrupt", e.DataDir, id.StoreID)
	}
	if id.ClusterID != 0 && id.ClusterName != cfg.Gossip.Cluster {
		return nil, fmt.Errorf("data directory %s belongs to cluster %q, but the configuration specifies %q: "+
			"correct cluster.name or use another directory", e.DataDir, id.ClusterName, cfg.Gossip.Cluster)
	}
	cfg.NodeName = cmp.Or(cfg.NodeName, "node-"+storeID.String()[:8])
	n := &Network{Config: cfg, StoreID: storeID, Nonce: binary.LittleEndian.Uint64(RandomID()), Started: time.Now(),
		store: e.Store, dir: e.Directory, meta: e.Meta, tasks: e.Tasks, log: e.Logger,
		joining: id.ClusterID == 0 && cfg.ExpectsPeers}
	n.loadIdentity()
	var err error
	n.BringsData, err = e.Store.HasStandaloneData()
	return n, err
}

// RandomID returns 16 random bytes.
func RandomID() []byte {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	return id
}

// ParseStoreID reads 32 hexadecimal digits.
func ParseStoreID(text string) (id placement.StoreID, ok bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(id) {
		return id, false
	}
	return placement.StoreID(b), true
}

// Open opens the peer and gossip ports. Close must follow, also after an error.
func (n *Network) Open(ctx context.Context, receiver transport.Receiver, control transport.Control) error {
	listener, err := network.Listen(ctx, n.Listen)
	if err != nil {
		return fmt.Errorf("cannot listen for other nodes: %w", err)
	}
	id, g := n.store.Identity(), &n.Gossip
	g.Store, g.Epoch, g.Node, g.ClusterID = id.StoreID, id.BootEpoch, n.Self().Node, id.ClusterID
	if n.BringsData {
		g.Node = 1 // keeps empty nodes from bootstrapping
	}
	g.PeerAddress, g.Known, g.Remember = n.Advertise(listener.Addr().String()), id.Peers, n.savePeers
	if n.Members, err = membership.Start(*g); err != nil {
		return errors.Join(err, listener.Close())
	}
	n.Links, err = transport.New(transport.Options{Self: n.Self(), Receiver: receiver, Control: control,
		Listener: netutil.LimitListener(listener, fdlimit.Current().Peer), Resolve: n.Address, Check: n.checkPeer,
		Linked: n.CompareClocks, Outvoted: n.Clock.Outvoted, Foreign: func() { n.ForeignLink.Store(true) },
		Limits: transport.Limits{ImageRate: math.MaxInt}, // admission control paces Raft snapshots
		Logger: n.log, Now: n.LocalTime, ClientCredentials: n.Credentials, ServerCredentials: n.Credentials})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	n.serving.Go(func() {
		if err := n.Links.Serve(); err != nil {
			n.tasks.Fail(fmt.Errorf("peer listener: %w", err))
		}
	})
	return nil
}

// Close closes the ports. With announce, gossip tells the peers first.
func (n *Network) Close(announce bool) {
	if n.Members != nil && announce {
		_ = n.Members.Close()
	} else if n.Members != nil {
		_ = n.Members.Kill()
	}
	if n.Links != nil {
		_ = n.Links.Close()
	}
	n.serving.Wait()
}

func (n *Network) savePeers(addresses []string) {
	if err := n.store.SetPeers(addresses); err != nil {
		n.log.Warn("cannot save peer addresses", "error", err)
	}
}

// Self returns this node's identity. Its ids are 0 until it is a member.
func (n *Network) Self() transport.Hello { return *n.self.Load() }

func (n *Network) loadIdentity() {
	id := n.store.Identity()
	h := transport.Hello{ClusterID: id.ClusterID, ClusterName: n.Gossip.Cluster, Epoch: id.BootEpoch, Nonce: n.Nonce,
		GOARCH: n.GOARCH, Version: n.Gossip.Version}
	if id.ClusterID != 0 {
		h.Node = id.NodeID
	}
	n.self.Store(&h)
}

// BecomeMember stores the node's ids and announces them.
func (n *Network) BecomeMember(cluster, node uint64, shards int) error {
	if err := n.store.Join(cluster, n.Gossip.Cluster, node, shards); err != nil {
		return err
	}
	n.loadIdentity()
	n.Links.Identify(n.Self())
	n.Members.SetNode(node, cluster)
	return nil
}

// Place returns this node's name and addresses.
func (n *Network) Place() *peerv1.Place {
	return &peerv1.Place{Name: n.NodeName, PeerAddress: n.Gossip.PeerAddress, GossipAddress: n.Members.Address(),
		ClientAddress: n.Gossip.APIAddress, Zone: n.Gossip.Zone}
}
