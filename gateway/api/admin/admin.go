// Package admin serves the RPCs that inspect and operate a cluster, and that manage its credentials.
package admin

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	operationsv1 "github.com/granary-dev/granary/proto/granary/operations/v1"
	upgradev1 "github.com/granary-dev/granary/proto/granary/upgrade/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// A throttled client must still find the nodes.
var topology = api.Access{Action: auth.Discover, Fallback: auth.ForDiagnosis, Unmetered: true}

// Cluster is gateway.Cluster.
type Cluster interface {
	View() *overview.View
	Leaders() []overview.Leader
	HotGrains(ctx context.Context, limit int) (grains []overview.HotGrain, silent []uint64)
	Drain(ctx context.Context, node string, force, cancel bool) (overview.Drain, error)
	Split(ctx context.Context, shard uint64) (uint64, error)
	Move(ctx context.Context, shard uint64, from, to string) (overview.Moved, error)
	Plan() overview.Plan
}

// Service serves ClusterService, StorageService, TuningService, UpgradeService and OperationsService.
type Service struct {
	// Cluster may be nil. The gateway then leaves ClusterService out.
	Cluster Cluster
	Guard   *api.Guard
}

// Methods implements [api.Service].
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(v1.ClusterService_Status_FullMethodName, "ClusterStatus", s.clusterStatus).Needs(api.Monitoring),
		api.Unary(v1.ClusterService_ListNodes_FullMethodName, "ListNodes", s.ListNodes).Needs(topology),
		api.Unary(v1.ClusterService_ListShards_FullMethodName, "ListShards", s.ListShards).Needs(api.Monitoring),
		api.Unary(v1.ClusterService_Table_FullMethodName, "Table", s.table).Needs(topology),
		api.Unary(v1.ClusterService_ListHotGrains_FullMethodName, "ListHotGrains", s.listHotGrains).Needs(api.Monitoring),
		api.Unary(v1.ClusterService_DrainNode_FullMethodName, "DrainNode", s.drainNode).Needs(api.AdminCluster),
		api.Unary(v1.ClusterService_SplitShard_FullMethodName, "SplitShard", s.splitShard).
			Needs(api.AdminCluster).WithoutRetries(),
		api.Unary(v1.ClusterService_MoveShard_FullMethodName, "MoveShard", s.moveShard).Needs(api.AdminCluster),
		api.Unary(v1.ClusterService_Plan_FullMethodName, "Plan", s.plan).Needs(api.Monitoring),

		api.Unary(v1.StorageService_GetStorage_FullMethodName, "GetStorage", s.getStorage).Needs(api.Monitoring),
		api.Unary(v1.StorageService_CompactStorage_FullMethodName, "CompactStorage", s.compactStorage).
			Needs(api.AdminCluster),
		api.Unary(v1.StorageService_AbandonSegment_FullMethodName, "AbandonSegment", s.abandonSegment).
			Needs(api.AdminCluster).WithoutRetries(),

		api.Unary(v1.TuningService_GetTuning_FullMethodName, "GetTuning", s.getTuning).Needs(api.Monitoring),

		api.Unary(upgradev1.UpgradeService_HoldUpgrade_FullMethodName, "HoldUpgrade", s.holdUpgrade).
			Needs(api.AdminCluster),
		api.Unary(upgradev1.UpgradeService_FinalizeUpgrade_FullMethodName, "FinalizeUpgrade", s.finalizeUpgrade).
			Needs(api.AdminCluster),

		api.Unary(operationsv1.OperationsService_CordonNode_FullMethodName, "CordonNode", s.cordonNode).
			Needs(api.AdminCluster),
		api.Unary(operationsv1.OperationsService_SetLeaderZones_FullMethodName, "SetLeaderZones", s.setLeaderZones).
			Needs(api.AdminCluster),
		api.Unary(operationsv1.OperationsService_RecordBackup_FullMethodName, "RecordBackup", s.recordBackup).
			Needs(api.AdminCluster),
	}
}

// drainNode is ClusterService.DrainNode.
func (s *Service) drainNode(ctx context.Context, req *v1.DrainNodeRequest) (*v1.DrainNodeResponse, error) {
	if req.GetNode() == "" {
		return nil, answer.Invalid(answer.UnknownNode, "node", "a node id or name is required")
	}
	if req.GetForce() && req.GetCancel() {
		return nil, answer.Invalid(answer.MalformedRequest, "cancel", "cannot be combined with force")
	}
	d, err := s.Cluster.Drain(ctx, req.GetNode(), req.GetForce(), req.GetCancel())
	if err != nil {
		return nil, err
	}
	out := &v1.DrainNodeResponse{Node: d.Node, Name: d.Name, State: v1.DrainState(d.State), Replicas: uint32(d.Replicas),
		Leaders: uint32(d.Leaders), Changed: d.Changed}
	if d.State == overview.Draining {
		out.Warnings = s.Cluster.View().DrainWarnings(d.Node)
	}
	return out, nil
}

// splitShard is ClusterService.SplitShard.
func (s *Service) splitShard(ctx context.Context, req *v1.SplitShardRequest) (*v1.SplitShardResponse, error) {
	made, err := s.Cluster.Split(ctx, req.GetShard())
	if err != nil {
		return nil, err
	}
	return &v1.SplitShardResponse{Shard: req.GetShard(), NewShard: made}, nil
}

// clusterStatus is ClusterService.Status.
func (s *Service) clusterStatus(context.Context, *v1.StatusRequest) (*v1.StatusResponse, error) {
	v := s.Cluster.View()
	h := v.Health()
	out := &v1.StatusResponse{
		Health: v1.ClusterHealth_CLUSTER_HEALTH_HEALTHY, Sentence: h.Sentence, ClusterName: v.Name, NodeId: v.Self,
		ReplicationFactor: uint32(v.ReplicationFactor), FailuresSurvived: uint32(h.Survives),
		Nodes: uint32(len(v.Nodes)), NodesUp: uint32(h.Up), Shards: uint32(len(v.Shards)), ShardsLed: uint32(h.Led),
		ShardsUnderReplicated: uint32(h.UnderReplicated), ShardsUnavailable: uint32(h.Unavailable), Moves: uint32(h.Moves),
		NodesDraining: uint32(h.Draining), ClusterVersion: v.ClusterVersion, SuspendedGrains: v.SuspendedGrains(),
		JournalAheadSeconds: v.JournalAhead().Seconds(), Warnings: v.Warnings(),
		LeaderZones: v.LeaderZones, LastBackup: timeOf(v.LastBackup),
	}
	if h.Degraded {
		out.Health = v1.ClusterHealth_CLUSTER_HEALTH_DEGRADED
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

// ListNodes is ClusterService.ListNodes.
func (s *Service) ListNodes(ctx context.Context, _ *v1.ListNodesRequest) (*v1.ListNodesResponse, error) {
	v := s.Cluster.View()
	held, led := map[uint64]uint32{}, map[uint64]uint32{}
	for _, s := range v.Shards {
		for _, r := range s.Replicas {
			held[r.Node]++
		}
		led[s.Leader]++
	}
	out := &v1.ListNodesResponse{}
	for _, n := range v.Nodes {
		node := &v1.Node{
			Id: n.ID, Name: n.Name, ApiAddress: n.API, PeerAddress: n.Peer, GossipAddress: n.Gossip, Zone: n.Zone,
			Version: n.Version, Goarch: n.GoArch,
			Status: v1.NodeStatus(n.Status), Since: timeOf(n.Since), BootEpoch: n.Epoch, ShardsHeld: held[n.ID],
			ShardsLed: led[n.ID], Drain: v1.DrainState(n.Drain), Load: s.visibleLoad(ctx, n.Load), Cordoned: n.Cordoned,
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out, nil
}

// ListShards is ClusterService.ListShards.
func (s *Service) ListShards(_ context.Context, req *v1.ListShardsRequest) (*v1.ListShardsResponse, error) {
	var after uint64
	page, err := api.OpenPage(req, api.ShardToken, api.NumberScope(req.GetNode(), req.GetUnderReplicated()),
		api.NumberCursor(&after, 1))
	if err != nil {
		return nil, err
	}
	v := s.Cluster.View()
	out := &v1.ListShardsResponse{}
	for i := range v.Shards {
		shard := &v.Shards[i]
		under := v.UnderReplicated(shard)
		if shard.ID <= after || req.GetUnderReplicated() && !under || req.GetNode() != 0 && !heldBy(shard, req.GetNode()) {
			continue
		}
		if len(out.Shards) == page.Limit {
			out.NextPageToken = page.Token(binary.AppendUvarint(nil, out.Shards[page.Limit-1].GetId()))
			break
		}
		out.Shards = append(out.Shards, describeShard(shard, under))
	}
	return out, nil
}

func heldBy(s *overview.Shard, node uint64) bool {
	return slices.ContainsFunc(s.Replicas, func(r overview.Replica) bool { return r.Node == node })
}

func describeShard(s *overview.Shard, under bool) *v1.Shard {
	out := &v1.Shard{
		Id: s.ID, FirstHash: s.First, LastHash: s.Last, Version: s.Version, Leader: s.Leader, Term: s.Term,
		AppliedIndex: s.Applied,
		WishedLeader: s.WishedLeader, Unavailable: s.Unavailable, UnderReplicated: under, Load: s.Load.Message(),
	}
	for _, r := range s.Replicas {
		out.Replicas = append(out.Replicas, &v1.Replica{Node: r.Node, Id: r.ID, Role: v1.ReplicaRole(r.Role),
			Match: r.Match, Lag: r.Lag, LastHeard: timeOf(r.LastHeard)})
	}
	for _, w := range s.Wish {
		out.Wish = append(out.Wish, &v1.WishedReplica{Node: w.Node, Role: v1.ReplicaRole(w.Role)})
	}
	for _, m := range s.Moves {
		out.Moves = append(out.Moves, &v1.Move{Node: m.Node, What: m.What, BytesDone: m.BytesDone, BytesTotal: m.BytesTotal})
	}
	return out
}

// table is ClusterService.Table.
func (s *Service) table(_ context.Context, req *v1.TableRequest) (*v1.TableResponse, error) {
	leaders := s.Cluster.Leaders()
	out := &v1.TableResponse{Version: overview.Version(leaders)}
	if req.GetKnown() == out.Version {
		out.Unchanged = true
		return out, nil
	}
	for _, l := range leaders {
		out.Shards = append(out.Shards, &v1.TableShard{Id: l.Shard, FirstHash: l.First, LastHash: l.Last, Leader: l.Node,
			LeaderAddress: l.API, Term: l.Term})
	}
	return out, nil
}

// maxHotGrains and defaultHotGrains are how many hot grains an answer holds.
const (
	maxHotGrains     = 100
	defaultHotGrains = 10
)

// listHotGrains is ClusterService.ListHotGrains.
func (s *Service) listHotGrains(ctx context.Context, req *v1.ListHotGrainsRequest) (*v1.ListHotGrainsResponse, error) {
	limit := int(req.GetLimit())
	if limit > maxHotGrains {
		return nil, answer.Invalid(answer.InvalidPage, "limit", "must be at most %d, got %d", maxHotGrains, limit)
	}
	if limit == 0 {
		limit = defaultHotGrains
	}
	hot, silent := s.Cluster.HotGrains(ctx, limit)
	out := &v1.ListHotGrainsResponse{SilentNodes: silent}
	for _, h := range hot {
		if m := h.Message(); s.Guard.Visible(ctx, api.ReadGrain.Target(m)) {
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

// moveShard is ClusterService.MoveShard.
func (s *Service) moveShard(ctx context.Context, req *v1.MoveShardRequest) (*v1.MoveShardResponse, error) {
	switch {
	case req.GetShard() == 0:
		return nil, answer.Invalid(answer.UnknownShard, "shard", "a shard id is required; ids start at 1")
	case req.GetFrom() == "":
		return nil, answer.Invalid(answer.UnknownNode, "from", "the id or name of the source node is required")
	case req.GetTo() == "":
		return nil, answer.Invalid(answer.UnknownNode, "to", "the id or name of the destination node is required")
	}
	m, err := s.Cluster.Move(ctx, req.GetShard(), req.GetFrom(), req.GetTo())
	if err != nil {
		return nil, err
	}
	return &v1.MoveShardResponse{Shard: m.Shard, From: m.From, To: m.To, Version: m.Version,
		HeldUntil: timeOf(m.HeldUntil)}, nil
}

// plan is ClusterService.Plan.
func (s *Service) plan(context.Context, *v1.PlanRequest) (*v1.PlanResponse, error) {
	p := s.Cluster.Plan()
	out := &v1.PlanResponse{Next: plannedChanges(p.Next), Waits: p.Waits, Recent: plannedChanges(p.Recent)}
	for _, op := range p.Pending {
		out.Pending = append(out.Pending, &v1.PendingOperation{Node: op.Node, Shard: op.Shard, Why: op.Why})
	}
	return out, nil
}

func plannedChanges(all []overview.PlannedChange) (out []*v1.PlannedChange) {
	for _, c := range all {
		out = append(out, &v1.PlannedChange{Why: c.Why, Shard: c.Shard, Time: timeOf(c.At)})
	}
	return out
}

func (s *Service) getTuning(context.Context, *v1.GetTuningRequest) (*v1.GetTuningResponse, error) {
	out := &v1.GetTuningResponse{}
	if s.Cluster == nil {
		return out, nil
	}
	for _, n := range s.Cluster.View().Nodes {
		node := &v1.NodeTuning{Node: n.ID, Name: n.Name}
		if n.Tuning != nil {
			node.State, node.Report = n.Tuning.GetState(), n.Tuning.GetReport()
		} else if n.Load != nil {
			node.State = v1.TuningState_TUNING_STATE_OFF
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out, nil
}
