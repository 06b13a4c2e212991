// Package bootstrap takes a node from its data directory to serving as a member. It forms or joins a cluster,
// registers each start, and stops a node whose directory is a copy, rolled back or from another cluster.
package bootstrap

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	readyPoll = 20 * time.Millisecond
	// readyWarnAfter is how long the wait to serve may last before it is logged.
	readyWarnAfter = 30 * time.Second
)

// Config says how a node enters its cluster.
type Config struct {
	DataDir string
	FS      vfs.FS // nil for the operating system's
	// Founders is how many empty nodes form a cluster together, or 0 if this one only joins.
	Founders, ReplicationFactor int
	// Alone means that the node has no join addresses, and therefore admits no other member.
	Alone bool
	// NameTimeout is how long to wait until the member that has this node's name is considered dead.
	NameTimeout time.Duration
	// Waiting is called with the reason while the node waits for others.
	Waiting func(reason string)
	Logger  *slog.Logger

	splits []*metav1.PastSplit // found by OpenStore
}

// Bootstrapper handles this node's membership, and serves the same calls for other nodes.
type Bootstrapper struct {
	cfg     Config
	store   *persistence.Store
	dir     *directory.Directory
	net     *peer.Network
	entered time.Time // when Enter was called, which is after the ports were opened

	mu       sync.Mutex       // serializes votes and becoming a member
	election *placement.Birth // nil for a member and for a node that forms a cluster alone
}

// New returns a bootstrapper. The network need not be open yet.
func New(cfg Config, store *persistence.Store, dir *directory.Directory, network *peer.Network) *Bootstrapper {
	b := &Bootstrapper{cfg: cfg, store: store, dir: dir, net: network}
	if network.BringsData || store.Identity().Restored { // it cannot join, so it forms the cluster
		b.cfg.Founders = 1
	} else if !b.member() && network.ExpectsPeers {
		vote, _ := peer.ParseStoreID(store.Identity().BirthVote) // zero if there is none
		b.election = placement.NewBirth(
			placement.BirthConfig{Self: network.StoreID, Cluster: network.Gossip.Cluster, Expect: cfg.Founders}, vote)
	}
	return b
}

func (b *Bootstrapper) member() bool { return b.net.Self().ClusterID != 0 }

func (b *Bootstrapper) seeds() string { return strings.Join(b.net.Gossip.Seeds, ", ") }

// AwaitReady returns true when the node may serve clients. On a new cluster's first node it also writes the first
// placement table.
func (b *Bootstrapper) AwaitReady(ctx context.Context, leadsMeta func() bool, initial placement.Versions) bool {
	warned := time.Now()
	return tasks.Poll(ctx, readyPoll, func() bool {
		leads := leadsMeta()
		if leads && b.dir.Placement() == nil && !b.mayBeDuplicate(leads) {
			b.initialize(ctx, initial)
		}
		reason := b.notReady(leads)
		if reason == "" {
			return true
		}
		if b.cfg.Waiting(reason); time.Since(warned) > readyWarnAfter {
			b.cfg.Logger.Warn("not serving yet: " + reason)
			warned = time.Now()
		}
		return false
	})
}

func (b *Bootstrapper) notReady(leadsMeta bool) string {
	switch t := b.dir.Placement(); {
	case b.mayBeDuplicate(leadsMeta):
		return "checking that no existing cluster expects a member at this address"
	case t == nil:
		return "waiting for the shard table"
	case b.Superseded():
		return "the cluster was replaced by granary recover"
	case t.BootstrapVoters > 0:
		return fmt.Sprintf("waiting until every shard has %d voters", t.BootstrapVoters)
	}
	return ""
}

func (b *Bootstrapper) initialize(ctx context.Context, initial placement.Versions) {
	id := b.store.Identity()
	birth := &metav1.Birth{ClusterId: id.ClusterID, ClusterName: id.ClusterName, Shards: uint32(id.Shards),
		ReplicationFactor: uint32(b.cfg.ReplicationFactor), Versions: initial.Message(),
		First:           nodeInfo(b.net.Self(), b.net.StoreID[:], b.net.Place()),
		BootstrapVoters: uint32(placement.BootstrapVoters(b.cfg.Founders, b.cfg.ReplicationFactor))}
	birth.Splits = b.cfg.splits
	if err := b.net.Try(ctx, &metav1.Command{What: &metav1.Command_Birth{Birth: birth}}); err != nil {
		b.cfg.Logger.Warn("cluster bootstrap is not committed yet", "error", err)
		retry.Sleep(ctx, peer.RetryInterval)
	}
}

func nodeInfo(h transport.Hello, store []byte, p *peerv1.Place) *metav1.NodeInfo {
	return &metav1.NodeInfo{StoreId: store, Name: p.GetName(), PeerAddress: p.GetPeerAddress(), Zone: p.GetZone(),
		ClientAddress: p.GetClientAddress(), GossipAddress: p.GetGossipAddress(), Version: h.Version, Goarch: h.GOARCH}
}
