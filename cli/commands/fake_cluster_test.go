package commands

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// fakeCluster is the ClusterService of a cluster of three nodes, of which the second is down when the mode is "degraded".
type fakeCluster struct {
	granaryv1.UnimplementedClusterServiceServer
	f *fakeNode
}

func (c fakeCluster) degraded() bool {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	return c.f.mode == "degraded"
}

func (c fakeCluster) Status(context.Context, *granaryv1.StatusRequest) (*granaryv1.StatusResponse, error) {
	s := &granaryv1.StatusResponse{
		Health: granaryv1.ClusterHealth_CLUSTER_HEALTH_HEALTHY, Sentence: "healthy: 3 nodes, all 5 shards led, with 3 replicas each; the failure of any one node is survived",
		ClusterId: "00000000000000ab", ClusterName: "town", NodeId: 1, NodeName: "east", Version: "v0.1.0", ReplicationFactor: 3, FailuresSurvived: 1, Nodes: 3, NodesUp: 3,
		Shards: 5, ShardsLed: 5,
	}
	if c.degraded() {
		s.Health, s.Sentence = granaryv1.ClusterHealth_CLUSTER_HEALTH_DEGRADED, "degraded: node 2 (west\x1b[2J) is down; 5 of 5 shards have fewer than 3 good replicas; no further failure is survived"
		s.NodesUp, s.FailuresSurvived, s.ShardsLed, s.ShardsUnderReplicated, s.ShardsUnavailable, s.Moves = 2, 0, 4, 5, 1, 1
		s.NodesDraining = 1
	}
	return s, nil
}

// SplitShard knows shard 2.
func (c fakeCluster) SplitShard(_ context.Context, req *granaryv1.SplitShardRequest) (*granaryv1.SplitShardResponse, error) {
	if req.GetShard() != 2 {
		return nil, refusal(codes.NotFound, "UNKNOWN_SHARD", "there is no shard 9: there are 1 to 5", nil)
	}
	return &granaryv1.SplitShardResponse{Shard: 2, NewShard: 6}, nil
}

// DrainNode knows node 3, which has left when it is asked for once more.
func (c fakeCluster) DrainNode(_ context.Context, req *granaryv1.DrainNodeRequest) (*granaryv1.DrainNodeResponse, error) {
	switch {
	case req.GetNode() == "4":
		return &granaryv1.DrainNodeResponse{Node: 4, Name: "n4", State: granaryv1.DrainState_DRAIN_STATE_UNDER_WAY, Replicas: 7, Leaders: 1}, nil
	case req.GetNode() == "2" && !req.GetForce():
		return nil, refusal(codes.FailedPrecondition, "NODE_NEEDED", "node 2 is needed", map[string]string{"node": "2", "left": "2"})
	case req.GetNode() != "2" && req.GetNode() != "n3":
		return nil, refusal(codes.NotFound, "UNKNOWN_NODE", `the cluster has no node "n9"`, map[string]string{"node": "n9"})
	case req.GetCancel():
		return &granaryv1.DrainNodeResponse{Node: 3, Name: "n3", Replicas: 5, Leaders: 2, Changed: true}, nil
	}
	return &granaryv1.DrainNodeResponse{Node: 3, Name: "n3", State: granaryv1.DrainState_DRAIN_STATE_UNDER_WAY, Replicas: 5, Leaders: 2, Changed: true}, nil
}

func (c fakeCluster) ListNodes(context.Context, *granaryv1.ListNodesRequest) (*granaryv1.ListNodesResponse, error) {
	out := &granaryv1.ListNodesResponse{}
	for id := uint64(1); id <= 3; id++ {
		out.Nodes = append(out.Nodes, &granaryv1.Node{Id: id, Name: "n" + fmt.Sprint(id), ApiAddress: fmt.Sprintf("10.0.0.%d:7080", id), PeerAddress: fmt.Sprintf("10.0.0.%d:7081", id),
			GossipAddress: fmt.Sprintf("10.0.0.%d:7082", id), Zone: "z", Version: "v0.1.0", Goarch: "amd64", Status: granaryv1.NodeStatus_NODE_STATUS_UP, Since: fakeTime(id), BootEpoch: 4,
			ShardsHeld: 5, ShardsLed: 2, Load: &granaryv1.NodeLoad{Turns: 1_000_000, ResidentGrains: 10, ResidentBytes: 2048, DiskBytes: 5 << 20, RefusesEvents: id == 3,
				Load: 0.25, Cpu: 0.25, Work: fakeLoad(id), MemoryBytes: 300 << 20, MemoryLimitBytes: 1 << 30, DiskFreeBytes: 20 << 30, DiskTotalBytes: 40 << 30, DiskReserveBytes: 1 << 28}})
	}
	if c.degraded() {
		out.Nodes[2].Drain = granaryv1.DrainState_DRAIN_STATE_UNDER_WAY
		out.Nodes[1].Status, out.Nodes[1].Load, out.Nodes[1].ShardsLed, out.Nodes[1].Name, out.Nodes[1].Since = granaryv1.NodeStatus_NODE_STATUS_DOWN, nil, 0, "", nil
	}
	return out, nil
}

func (c fakeCluster) ListShards(_ context.Context, req *granaryv1.ListShardsRequest) (*granaryv1.ListShardsResponse, error) {
	if req.GetNode() > 3 {
		return nil, refusal(codes.InvalidArgument, "INVALID_PAGE", "page_token: it is not of an answer to this request", nil)
	}
	var all []*granaryv1.Shard
	for id := uint64(1); id <= 5; id++ {
		s := &granaryv1.Shard{Id: id, FirstHash: id << 60, LastHash: id<<60 | 0xffff, Version: 2, Leader: id%3 + 1, Term: 7, AppliedIndex: 1234 * id, Load: fakeLoad(id)}
		for node := uint64(1); node <= 3; node++ {
			s.Replicas = append(s.Replicas, &granaryv1.Replica{Node: node, Id: node, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER, Match: 1234 * id})
		}
		if id == 2 {
			s.UnderReplicated = true
			s.Replicas[2].Role, s.Replicas[2].Lag, s.Replicas[2].Match, s.Replicas[2].LastHeard = granaryv1.ReplicaRole_REPLICA_ROLE_LEARNER, 2000, 468, fakeTime(3)
			s.Moves = []*granaryv1.Move{{Node: 3, What: "image", BytesDone: 3 << 20, BytesTotal: 1 << 30}}
			s.Wish, s.WishedLeader = []*granaryv1.WishedReplica{{Node: 3, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER}}, 3
		}
		if id == 4 {
			s.Load = nil
			s.Leader, s.Unavailable, s.Wish = 0, "its journal is damaged: \x07", []*granaryv1.WishedReplica{{Node: 1}, {Node: 2}}
		}
		if !req.GetUnderReplicated() || s.GetUnderReplicated() {
			all = append(all, s)
		}
	}
	from, to, next := page(len(all), min(req.GetPageSize(), 2), req.GetPageToken())
	return &granaryv1.ListShardsResponse{Shards: all[from:to], NextPageToken: next}, nil
}

// fakeLoad is the higher the higher the id; its queue and its latency the lower.
func fakeLoad(id uint64) *granaryv1.ShardLoad {
	return &granaryv1.ShardLoad{EventsPerSecond: 1000 * float64(id), TurnsPerSecond: 2000 * float64(id), BytesPerSecond: float64(id << 20), QueuedEvents: 40 - id, QueuedBytes: 5000,
		CommitSeconds: 0.002, CommitP99Seconds: 0.012 / float64(id)}
}

func (c fakeCluster) ListHotGrains(_ context.Context, req *granaryv1.ListHotGrainsRequest) (*granaryv1.ListHotGrainsResponse, error) {
	out := &granaryv1.ListHotGrainsResponse{}
	for i := range uint64(req.GetLimit()) {
		out.Grains = append(out.Grains, &granaryv1.HotGrain{Grain: fmt.Sprintf("account/%d\x1b[2J", 42+i), Shard: i%5 + 1, Node: 1, TurnsPerSecond: float64(500 - i), MostTurnsPerSecond: 600, ShareOfShard: 0.05})
	}
	if c.degraded() {
		out.SilentNodes = []uint64{2}
	}
	return out, nil
}

// MoveShard knows shard 3, which goes from east to node 4, and shard 2, which is on its way already.
func (c fakeCluster) MoveShard(_ context.Context, req *granaryv1.MoveShardRequest) (*granaryv1.MoveShardResponse, error) {
	switch {
	case req.GetShard() == 2:
		return nil, refusal(codes.Aborted, "SHARD_MOVES", "the replicas of shard 2 are changing already: wait until that is done", map[string]string{"shard": "2"})
	case req.GetShard() != 3 || req.GetTo() != "1":
		return nil, refusal(codes.FailedPrecondition, "CANNOT_MOVE", "n3 (node 3) holds a replica of shard 3 already", map[string]string{"shard": "3"})
	}
	return &granaryv1.MoveShardResponse{Shard: 3, From: 4, To: 1, Version: 2, HeldUntil: fakeTime(3)}, nil
}

func (c fakeCluster) Plan(context.Context, *granaryv1.PlanRequest) (*granaryv1.PlanResponse, error) {
	if !c.degraded() {
		return &granaryv1.PlanResponse{}, nil
	}
	p := &granaryv1.PlanResponse{Waits: []string{"node 2 is dead for 12s: its replicas are replaced after 5m0s"}}
	for id := uint64(1); id <= 3; id++ {
		p.Next = append(p.Next, &granaryv1.PlannedChange{Why: fmt.Sprintf("shard %d: its preferred leader, west\x1b[2J (node 2), is dead for 16s; east is to lead it", id), Shard: id})
		p.Recent = append(p.Recent, &granaryv1.PlannedChange{Why: fmt.Sprintf("shard %d: somebody moves its replica", 10-id), Shard: 10 - id, Time: fakeTime(10 - id)})
	}
	return p, nil
}
