package bootstrap

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/network"
	"github.com/granary-dev/granary/internal/paging"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// errNoRebuild marks the obstacles to a rebuild that waiting does not remove.
var errNoRebuild = errors.New("the node cannot be rebuilt from its peers")

// OpenStore opens the node's store. c is nil for a standalone node. A member whose store is corrupt has forgotten votes
// and entries, so it sets the store aside and joins as its own replacement. That changes o and c.
func OpenStore(ctx context.Context, o *Config, c *peer.Config, p persistence.Options) (*persistence.Store, error) {
	if err := errors.Join(checkDuplicateMarker(o), o.directory().CheckMarkers()); err != nil {
		return nil, err
	}
	p.StoreID, p.Unregistered = newStoreID(), c != nil && c.ExpectsPeers
	store, err := openOrRejoin(ctx, o, c, p)
	if errors.Is(err, entry.ErrCorrupt) {
		if err = setAside(ctx, o, c, p, err); err == nil {
			store, err = openOrRejoin(ctx, o, c, p)
		}
	}
	if err != nil {
		return nil, err
	}
	if err = checkMode(store, p.Dir, c == nil); err == nil {
		o.splits, err = pastSplits(store)
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

func newStoreID() string { return hex.EncodeToString(peer.RandomID()) }

// checkMode refuses a change between standalone and cluster mode that would lose data.
func checkMode(store *persistence.Store, dir string, standalone bool) error {
	id := store.Identity()
	if standalone && id.ClusterID != 0 {
		return fmt.Errorf("data directory %s belongs to cluster %q and cannot run standalone: "+
			"use granary start with gossip_key_file or insecure, as before", dir, id.ClusterName)
	}
	return nil
}

// pastSplits returns the splits that the first placement table must contain if this store forms a cluster.
func pastSplits(store *persistence.Store) (splits []*metav1.PastSplit, err error) {
	children, err := store.SplitsOff()
	for _, c := range children {
		splits = append(splits, &metav1.PastSplit{Parent: c.From, FirstHash: c.First, Index: c.Index})
	}
	return splits, err
}

// openOrRejoin opens a store. One that replaces a corrupt store may only join, whatever the configuration says.
func openOrRejoin(ctx context.Context, o *Config, c *peer.Config, p persistence.Options) (*persistence.Store, error) {
	old, err := persistence.Rejoining(p)
	if err != nil {
		return nil, err
	}
	if old.ClusterID != 0 {
		if c == nil || len(c.Gossip.Seeds)+len(old.Peers) == 0 {
			return nil, fmt.Errorf("data directory %s is being rebuilt from the cluster %q: start it with join",
				p.Dir, old.ClusterName)
		}
		c.Gossip.Seeds = slices.Concat(c.Gossip.Seeds, old.Peers)
		c.Gossip.Joins, c.ExpectsPeers, o.Founders = true, true, 0
		// A replacement needs the same name, and the default name is the start of the store id.
		prefix := old.StoreID[:min(8, len(old.StoreID))]
		p.StoreID, p.Unregistered = prefix+p.StoreID[len(prefix):], true
	}
	store, err := persistence.Open(p)
	if err != nil {
		return nil, err
	}
	if store.Identity().ClusterID != 0 {
		err = store.Check(ctx, persistence.MetaShard) // unlike a shard, it cannot be rebuilt while the node runs
	} else if old.ClusterID != 0 {
		err = store.SetPeers(old.Peers)
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// setAside moves a corrupt store away once the cluster has shown that it works without it. Otherwise it changes
// nothing and returns cause with the operator's options.
func setAside(ctx context.Context, o *Config, c *peer.Config, p persistence.Options, cause error) error {
	recovery, err := persistence.Recover(p)
	if err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	defer recovery.Close()
	advice := "acknowledged events may be lost: restore the directory from a copy, or keep what is intact with: " +
		"granary salvage --accept-data-loss --data-dir " + p.Dir
	old := recovery.Identity()
	if c == nil || old.ClusterID != 0 && len(old.Peers)+len(c.Gossip.Seeds) == 0 {
		return fmt.Errorf("%w; %s", cause, advice)
	}
	advice = "if other nodes serve every shard, move the directory away and start with join and the same node.name; " +
		"otherwise " + advice
	if old.ClusterID == 0 {
		return fmt.Errorf("%w; %s", cause, advice)
	}
	o.Logger.Error("the store is corrupt; checking whether peers can rebuild this node", "error", cause)
	if err := awaitReplaceable(ctx, o, c, old); err != nil {
		return fmt.Errorf("%w; %w; %s", cause, err, advice)
	}
	aside, err := recovery.SetAside(old)
	if err != nil {
		return fmt.Errorf("%w; setting the store aside: %w", cause, err)
	}
	o.Logger.Warn("rebuilding this node from its peers under a new node id", "old_node", old.NodeID,
		"next", "delete "+aside+" once granary status is healthy")
	return nil
}

// awaitReplaceable finds members by gossip, as a node without an id, until one confirms that old can be replaced.
func awaitReplaceable(ctx context.Context, o *Config, c *peer.Config, old persistence.Identity) error {
	gossip := c.Gossip
	gossip.Known, gossip.Store, gossip.Epoch, gossip.Joins = old.Peers, newStoreID(), 1, true
	members, err := membership.Start(gossip)
	if err != nil {
		return err
	}
	defer members.Close()
	err = errors.New("no member of the cluster responds")
	answered := false
	for start := time.Now(); time.Since(start) < o.NameTimeout; {
		o.Waiting("the store is corrupt; waiting to rebuild from peers: " + err.Error())
		if !retry.Sleep(ctx, peer.RetryInterval) {
			return ctx.Err()
		}
		for _, m := range members.Members() {
			if m.Cluster != old.ClusterID || !m.Status.Up() {
				continue
			}
			obstacle := askReplaceable(ctx, m.APIAddress, c.Credentials, old)
			if obstacle == nil || errors.Is(obstacle, errNoRebuild) {
				return obstacle
			}
			if _, failed := status.FromError(obstacle); !failed || !answered { // an answer says more than a failed call
				err, answered = obstacle, !failed
			}
		}
	}
	return fmt.Errorf("no rebuild from peers within %v: %w", o.NameTimeout, err)
}

// askReplaceable uses the client API: it has no side effects, and needs no node id.
func askReplaceable(ctx context.Context, addr string, creds credentials.TransportCredentials,
	old persistence.Identity,
) error {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(creds), grpc.WithContextDialer(network.Dial))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	api := granaryv1.NewClusterServiceClient(conn)
	about, err := api.Status(ctx, &granaryv1.StatusRequest{})
	if err != nil {
		return fmt.Errorf("a member does not respond at %s, its advertise.api, which other nodes must reach: %w", addr,
			err)
	}
	if about.GetClusterId() != fmt.Sprintf("%016x", old.ClusterID) {
		return fmt.Errorf("another cluster responds at %s", addr)
	}
	nodes, err := api.ListNodes(ctx, &granaryv1.ListNodesRequest{})
	if err != nil {
		return err
	}
	shards, err := paging.Collect(func(token string) ([]*granaryv1.Shard, string, error) {
		page, err := api.ListShards(ctx, &granaryv1.ListShardsRequest{PageToken: token})
		return page.GetShards(), page.GetNextPageToken(), err
	})
	if err != nil {
		return err
	}
	return replaceable(old.NodeID, nodes.GetNodes(), shards)
}

// replaceable returns nil if node is down and every shard in which it votes has a leader and a quorum without it.
// A replacement is final, so it must not happen while the corrupt store may hold the only copy of an entry.
func replaceable(node uint64, nodes []*granaryv1.Node, shards []*granaryv1.Shard) (err error) {
	state := map[uint64]granaryv1.NodeStatus{}
	for _, n := range nodes {
		state[n.GetId()] = n.GetStatus()
	}
	if s, member := state[node]; !member {
		return fmt.Errorf("node %d is not a member", node)
	} else if s != granaryv1.NodeStatus_NODE_STATUS_DOWN {
		err = fmt.Errorf("node %d is not yet considered down", node)
	}
	for _, s := range shards {
		voters, active, votes, led := 0, 0, false, false
		for _, r := range s.GetReplicas() {
			if r.GetRole() != granaryv1.ReplicaRole_REPLICA_ROLE_VOTER {
				continue
			}
			voters++
			leads := r.GetNode() == s.GetLeader()
			if r.GetNode() == node {
				votes = true
			} else if state[r.GetNode()] == granaryv1.NodeStatus_NODE_STATUS_UP && (leads || r.LastHeard != nil) {
				active++
				led = led || leads
			}
		}
		switch {
		// While the replicas differ from the desired ones, the report may predate the promotion of other voters.
		case votes && voters == 1 && s.GetAppliedIndex() > 0 && len(s.GetWish()) == 0:
			return fmt.Errorf("%w: it is the only voter of shard %d", errNoRebuild, s.GetId())
		case votes && (!led || active <= voters/2):
			err = fmt.Errorf("shard %d has no quorum without this node", s.GetId())
		case s.GetAppliedIndex() == 0 && err == nil: // without a leader's report, the replicas are only the desired ones
			err = fmt.Errorf("shard %d has no leader", s.GetId())
		}
	}
	return err
}
