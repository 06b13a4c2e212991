package gateway

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/overview"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Cluster tells the gateway of the cluster that its node is part of; of a node on its own, of itself. The methods may be
// called from any goroutine. What they return is the caller's.
type Cluster interface {
	// View is what the node knows of all nodes and shards at this moment.
	View() *overview.View
	// Leaders are the leaders of all shards, in the order of the shards. It is asked often, by every client that follows the
	// table.
	Leaders() []overview.Leader
	// HotGrains are the grains that run most turns in the whole cluster, at most limit, the hottest first; and the nodes that
	// did not say what is hot there.
	HotGrains(ctx context.Context, limit int) (grains []overview.HotGrain, silent []uint64)
	// Drain begins the drain of a node, which is named by its id or its name, or takes it back. Its errors are of
	// [answer.Refusal].
	Drain(ctx context.Context, node string, force, cancel bool) (overview.Drain, error)
	// Split gives half of a shard's grains to a new shard, and returns that. Its errors are of [answer.Refusal].
	Split(ctx context.Context, shard uint64) (uint64, error)
	// Move lets a replica of a shard go from one node to another, each named by its id or its name. Its errors are of
	// [answer.Refusal].
	Move(ctx context.Context, shard uint64, from, to string) (overview.Moved, error)
	// Plan is what would be changed now, and what was changed last.
	Plan() overview.Plan
}

// drainNode is ClusterService.DrainNode.
func (g *Gateway) drainNode(ctx context.Context, req *granaryv1.DrainNodeRequest) (*granaryv1.DrainNodeResponse, error) {
	if req.GetNode() == "" {
		return nil, answer.Invalid(answer.UnknownNode, "node", "a node id or name is required")
	}
	if req.GetForce() && req.GetCancel() {
		return nil, answer.Invalid(answer.MalformedRequest, "cancel", "cannot be combined with force")
	}
	d, err := g.opts.Cluster.Drain(ctx, req.GetNode(), req.GetForce(), req.GetCancel())
	if err != nil {
		return nil, err
	}
	return &granaryv1.DrainNodeResponse{Node: d.Node, Name: d.Name, State: granaryv1.DrainState(d.State), Replicas: uint32(d.Replicas), Leaders: uint32(d.Leaders), Changed: d.Changed}, nil
}

// splitShard is ClusterService.SplitShard.
func (g *Gateway) splitShard(ctx context.Context, req *granaryv1.SplitShardRequest) (*granaryv1.SplitShardResponse, error) {
	made, err := g.opts.Cluster.Split(ctx, req.GetShard())
	if err != nil {
		return nil, err
	}
	return &granaryv1.SplitShardResponse{Shard: req.GetShard(), NewShard: made}, nil
}

// clusterStatus is ClusterService.Status.
func (g *Gateway) clusterStatus(context.Context, *granaryv1.StatusRequest) (*granaryv1.StatusResponse, error) {
	v := g.opts.Cluster.View()
	h := v.Health()
	out := &granaryv1.StatusResponse{
		Health: granaryv1.ClusterHealth_CLUSTER_HEALTH_HEALTHY, Sentence: h.Sentence, ClusterName: v.Name, NodeId: v.Self,
		ReplicationFactor: uint32(v.ReplicationFactor), FailuresSurvived: uint32(h.Survives),
		Nodes: uint32(len(v.Nodes)), NodesUp: uint32(h.Up), Shards: uint32(len(v.Shards)), ShardsLed: uint32(h.Led),
		ShardsUnderReplicated: uint32(h.UnderReplicated), ShardsUnavailable: uint32(h.Unavailable), Moves: uint32(h.Moves), NodesDraining: uint32(h.Draining),
		ClusterVersion: v.ClusterVersion, SuspendedGrains: v.SuspendedGrains(),
		JournalAheadSeconds: v.JournalAhead().Seconds(), Warnings: v.Warnings(),
	}
	if h.Degraded {
		out.Health = granaryv1.ClusterHealth_CLUSTER_HEALTH_DEGRADED
	}
	if v.ID != 0 {
		out.ClusterId = fmt.Sprintf("%016x", v.ID)
	}
	for _, n := range v.Nodes {
		if n.ID == v.Self {
			out.NodeName, out.Version = n.Name, n.Version
		}
	}
	return out, nil
}

// listNodes is ClusterService.ListNodes.
func (g *Gateway) listNodes(context.Context, *granaryv1.ListNodesRequest) (*granaryv1.ListNodesResponse, error) {
	v := g.opts.Cluster.View()
	held, led := map[uint64]uint32{}, map[uint64]uint32{}
	for _, s := range v.Shards {
		for _, r := range s.Replicas {
			held[r.Node]++
		}
		led[s.Leader]++
	}
	out := &granaryv1.ListNodesResponse{}
	for _, n := range v.Nodes {
		node := &granaryv1.Node{
			Id: n.ID, Name: n.Name, ApiAddress: n.API, PeerAddress: n.Peer, GossipAddress: n.Gossip, Zone: n.Zone, Version: n.Version, Goarch: n.GoArch,
			Status: granaryv1.NodeStatus(n.Status), Since: timeOf(n.Since), BootEpoch: n.Epoch, ShardsHeld: held[n.ID], ShardsLed: led[n.ID], Drain: granaryv1.DrainState(n.Drain),
			Load: n.Load.Message(),
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out, nil
}

// listShards is ClusterService.ListShards.
func (g *Gateway) listShards(_ context.Context, req *granaryv1.ListShardsRequest) (*granaryv1.ListShardsResponse, error) {
	var after uint64
	page, err := openPage(req, shardToken, numberScope(req.GetNode(), req.GetUnderReplicated()), numberCursor(&after, 1))
	if err != nil {
		return nil, err
	}
	v := g.opts.Cluster.View()
	out := &granaryv1.ListShardsResponse{}
	for i := range v.Shards {
		s := &v.Shards[i]
		under := v.UnderReplicated(s)
		if s.ID <= after || req.GetUnderReplicated() && !under || req.GetNode() != 0 && !heldBy(s, req.GetNode()) {
			continue
		}
		if len(out.Shards) == page.limit {
			out.NextPageToken = page.token(binary.AppendUvarint(nil, out.Shards[page.limit-1].GetId()))
			break
		}
		out.Shards = append(out.Shards, describeShard(s, under))
	}
	return out, nil
}

func heldBy(s *overview.Shard, node uint64) bool {
	for _, r := range s.Replicas {
		if r.Node == node {
			return true
		}
	}
	return false
}

func describeShard(s *overview.Shard, under bool) *granaryv1.Shard {
	out := &granaryv1.Shard{
		Id: s.ID, FirstHash: s.First, LastHash: s.Last, Version: s.Version, Leader: s.Leader, Term: s.Term, AppliedIndex: s.Applied,
		WishedLeader: s.WishedLeader, Unavailable: s.Unavailable, UnderReplicated: under, Load: s.Load.Message(),
	}
	for _, r := range s.Replicas {
		out.Replicas = append(out.Replicas, &granaryv1.Replica{Node: r.Node, Id: r.ID, Role: granaryv1.ReplicaRole(r.Role), Match: r.Match, Lag: r.Lag, LastHeard: timeOf(r.LastHeard)})
	}
	for _, w := range s.Wish {
		out.Wish = append(out.Wish, &granaryv1.WishedReplica{Node: w.Node, Role: granaryv1.ReplicaRole(w.Role)})
	}
	for _, m := range s.Moves {
		out.Moves = append(out.Moves, &granaryv1.Move{Node: m.Node, What: m.What, BytesDone: m.BytesDone, BytesTotal: m.BytesTotal})
	}
	return out
}

// table is ClusterService.Table.
func (g *Gateway) table(_ context.Context, req *granaryv1.TableRequest) (*granaryv1.TableResponse, error) {
	leaders := g.opts.Cluster.Leaders()
	out := &granaryv1.TableResponse{Version: overview.Version(leaders)}
	if req.GetKnown() == out.Version {
		out.Unchanged = true
		return out, nil
	}
	for _, l := range leaders {
		out.Shards = append(out.Shards, &granaryv1.TableShard{Id: l.Shard, FirstHash: l.First, LastHash: l.Last, Leader: l.Node, LeaderAddress: l.API, Term: l.Term})
	}
	return out, nil
}

// maxHotGrains and defaultHotGrains are how many hot grains an answer holds.
const (
	maxHotGrains     = 100
	defaultHotGrains = 10
)

// listHotGrains is ClusterService.ListHotGrains.
func (g *Gateway) listHotGrains(ctx context.Context, req *granaryv1.ListHotGrainsRequest) (*granaryv1.ListHotGrainsResponse, error) {
	limit := int(req.GetLimit())
	if limit > maxHotGrains {
		return nil, answer.Invalid(answer.InvalidPage, "limit", "must be at most %d, got %d", maxHotGrains, limit)
	}
	if limit == 0 {
		limit = defaultHotGrains
	}
	hot, silent := g.opts.Cluster.HotGrains(ctx, limit)
	out := &granaryv1.ListHotGrainsResponse{SilentNodes: silent}
	for _, h := range hot {
		if m := h.Message(); g.visible(ctx, grainTarget(m)) {
			out.Grains = append(out.Grains, m)
		}
	}
	return out, nil
}

// timeOf is a time on the wire; nothing if there is none.
func timeOf(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
