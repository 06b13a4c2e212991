package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cluster/membership"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/entry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// errNoRebuild marks the obstacles to a rebuild that waiting does not remove.
var errNoRebuild = errors.New("the node cannot be rebuilt from its peers")

// openStore opens the node's store. A cluster member whose store is corrupt has forgotten votes and entries, so it must
// not return under its node id: it sets the store aside and joins as its own replacement. That changes o.Cluster.
func openStore(ctx context.Context, o *Options, p persistence.Options) (*persistence.Store, error) {
	store, err := openOrRejoin(ctx, o, p)
	if !errors.Is(err, entry.ErrCorrupt) {
		return store, err
	}
	if err := setAside(ctx, o, p, err); err != nil {
		return nil, err
	}
	return openOrRejoin(ctx, o, p)
}

// openOrRejoin opens a store. One that replaces a corrupt store may only join, whatever the configuration says.
func openOrRejoin(ctx context.Context, o *Options, p persistence.Options) (*persistence.Store, error) {
	old, err := persistence.Rejoining(p)
	if err != nil {
		return nil, err
	}
	if old.ClusterID != 0 {
		if o.Cluster == nil || len(o.Cluster.Seeds)+len(old.Peers) == 0 {
			return nil, fmt.Errorf("data directory %s is being rebuilt from the cluster %q: start it with join",
				p.Dir, old.ClusterName)
		}
		joining := *o.Cluster
		joining.Seeds, joining.Expect = slices.Concat(joining.Seeds, old.Peers), 0
		o.Cluster = &joining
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
func setAside(ctx context.Context, o *Options, p persistence.Options, cause error) error {
	recovery, err := persistence.Recover(p)
	if err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	defer recovery.Close()
	advice := "acknowledged events may be lost: restore the directory from a copy, or keep what is intact with: " +
		"granary salvage --accept-data-loss --data-dir " + p.Dir
	old := recovery.Identity()
	if o.Cluster == nil || old.ClusterID != 0 && len(old.Peers)+len(o.Cluster.Seeds) == 0 {
		return fmt.Errorf("%w; %s", cause, advice)
	}
	advice = "if other nodes serve every shard, move the directory away and start with join and the same node.name; " +
		"otherwise " + advice
	if old.ClusterID == 0 {
		return fmt.Errorf("%w; %s", cause, advice)
	}
	o.Logger.Error("the store is corrupt; checking whether peers can rebuild this node", "error", cause)
	if err := awaitReplaceable(ctx, o, old); err != nil {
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
func awaitReplaceable(ctx context.Context, o *Options, old persistence.Identity) error {
	c := o.Cluster
	gossip := membership.Options{Cluster: c.Name, Insecure: c.Insecure, Bind: c.ListenGossip,
		Advertise: c.advertisedGossip(), Seeds: c.Seeds, Known: old.Peers, Store: newStoreID(), Epoch: 1, Joins: true,
		Version: o.Version, Logger: o.Logger, Now: o.Now, Encryption: c.Gossip}
	if c.GossipKey != nil {
		gossip.Keys = [][]byte{c.GossipKey}
	}
	members, err := membership.Start(gossip)
	if err != nil {
		return err
	}
	defer members.Close()
	err = errors.New("no member of the cluster responds")
	answered := false
	for start := time.Now(); time.Since(start) < c.waitsForName(); {
		o.Waiting("the store is corrupt; waiting to rebuild from peers: " + err.Error())
		if pause(ctx, joinRetry); ctx.Err() != nil {
			return ctx.Err()
		}
		for _, m := range members.Members() {
			if m.Cluster != old.ClusterID || !m.Status.Up() {
				continue
			}
			obstacle := askReplaceable(ctx, m.APIAddress, c.TLS.PeerCredentials(), old)
			if obstacle == nil || errors.Is(obstacle, errNoRebuild) {
				return obstacle
			}
			if _, failed := status.FromError(obstacle); !failed || !answered { // an answer says more than a failed call
				err, answered = obstacle, !failed
			}
		}
	}
	return fmt.Errorf("no rebuild from peers within %v: %w", c.waitsForName(), err)
}

// askReplaceable uses the client API: it has no side effects, needs no node id, and earlier releases answer it.
func askReplaceable(ctx context.Context, addr string, creds credentials.TransportCredentials,
	old persistence.Identity,
) error {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, bootPatience)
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
	var shards []*granaryv1.Shard
	for request := (&granaryv1.ListShardsRequest{}); ; {
		page, err := api.ListShards(ctx, request)
		if err != nil {
			return err
		}
		shards = append(shards, page.GetShards()...)
		if request.PageToken = page.GetNextPageToken(); request.PageToken == "" {
			return replaceable(old.NodeID, nodes.GetNodes(), shards)
		}
	}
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
