package gateway_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// town is a cluster of three nodes with 200 shards. Node 2 is down, and had led those whose number ends with 5; node 3 lags
// behind in those that end with 7.
type town struct{}

func (town) View() *overview.View {
	v := &overview.View{ID: 0xab, Name: "town", Self: 3, ReplicationFactor: 3}
	for id := uint64(1); id <= 3; id++ {
		v.Nodes = append(v.Nodes, overview.Node{ID: id, Name: fmt.Sprintf("n%d", id), API: fmt.Sprintf("10.0.0.%d:7080", id), Peer: "p", Gossip: "g", Zone: "z",
			Version: "v9", GoArch: "amd64", Status: overview.Up, Since: now, Epoch: 4})
	}
	v.Nodes[1].Status = overview.Down
	v.Nodes[2].Load = &overview.Load{Turns: 1, ResidentGrains: 2, ResidentBytes: 3, DiskBytes: 4, Refuses: "full"}
	for id := uint64(1); id <= 200; id++ {
		s := overview.Shard{ID: id, First: id << 32, Last: id<<32 | 0xffffffff, Version: 2, Leader: 1, Term: 7, Applied: 99, Replicas: []overview.Replica{
			{Node: 1, ID: 1, Role: overview.Voter, Match: 99}, {Node: 2, ID: 2, Role: overview.Voter, Match: 90, Lag: 9, LastHeard: now},
		}}
		if id%2 == 0 {
			s.Replicas = append(s.Replicas, overview.Replica{Node: 3, ID: 3 | 1<<32, Role: overview.Learner, Match: 90, Lag: 9, LastHeard: now})
		}
		if id%10 == 5 {
			s.Leader, s.Unavailable = 0, "why"
			s.Wish = []overview.Wished{{Node: 1, Role: overview.Voter}, {Node: 3, Role: overview.Learner}}
			s.WishedLeader, s.Moves = 1, []overview.Move{{Node: 3, What: "image", BytesDone: 1, BytesTotal: 2}}
		}
		v.Shards = append(v.Shards, s)
	}
	return v
}

func (town) HotGrains(_ context.Context, limit int) ([]overview.HotGrain, []uint64) {
	var all []overview.HotGrain
	for i := range limit {
		all = append(all, overview.HotGrain{Grain: fmt.Sprint("account/", i), Shard: 3, Node: 1, AtLeast: float64(1000 - i), AtMost: 2000, Share: 0.05})
	}
	return all, []uint64{2}
}

func (t town) Leaders() []overview.Leader { return t.View().Leaders() }

// Drain knows node 2, and that a drain is forced, taken back, or neither.
func (t town) Split(_ context.Context, shard uint64) (uint64, error) {
	if shard != 2 {
		return 0, &answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownShard, Message: "there is no such shard"}
	}
	return 6, nil
}

func (t town) Drain(_ context.Context, node string, force, cancel bool) (overview.Drain, error) {
	switch {
	case node != "n2":
		return overview.Drain{}, (&answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownNode, Message: "no"}).With("node", node)
	case cancel:
		return overview.Drain{Node: 2, Name: "n2", Changed: true}, nil
	}
	return overview.Drain{Node: 2, Name: "n2", State: overview.Draining, Replicas: 200, Leaders: 1, Changed: force}, nil
}

// Move knows shard 7 and the nodes n1 and n3.
func (t town) Move(_ context.Context, shard uint64, from, to string) (overview.Moved, error) {
	if shard != 7 || from != "n1" || to != "n3" {
		return overview.Moved{}, (&answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownShard, Message: "no"}).With("shard", fmt.Sprint(shard))
	}
	return overview.Moved{Shard: 7, From: 1, To: 3, Version: 5, HeldUntil: now}, nil
}

func (t town) Plan() overview.Plan {
	return overview.Plan{Next: []overview.PlannedChange{{Why: "shard 7: because", Shard: 7}}, Waits: []string{"patience"}, Recent: []overview.PlannedChange{{Why: "n2: it left", At: now}}}
}

func startTown(t *testing.T) (*node, granaryv1.ClusterServiceClient) {
	n := start(t, func(o *gateway.Options) { o.Cluster = town{} })
	return n, granaryv1.NewClusterServiceClient(n.conn)
}

func TestClusterStatus(t *testing.T) {
	n, cluster := startTown(t)
	got, err := cluster.Status(t.Context(), &granaryv1.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	h := town{}.View().Health()
	want := &granaryv1.StatusResponse{
		Health: granaryv1.ClusterHealth_CLUSTER_HEALTH_DEGRADED, Sentence: h.Sentence, ClusterId: "00000000000000ab", ClusterName: "town", NodeId: 3, NodeName: "n3", Version: "v9",
		ReplicationFactor: 3, Nodes: 3, NodesUp: 2, Shards: 200, ShardsLed: 180, ShardsUnderReplicated: 200, ShardsUnavailable: 20, Moves: 20,
	}
	if len(got.Warnings) != 1 || got.Warnings[0].Condition != "quorum_lost" { // one of each shard's two voters is down
		t.Fatalf("got the warnings %v", got.Warnings)
	}
	want.Warnings = got.Warnings
	if !proto.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	var web granaryv1.StatusResponse
	if f := n.post(t, "/granary.v1.ClusterService/Status", `{}`, &web); f.code != codes.OK || !proto.Equal(&web, got) {
		t.Errorf("by JSON: %+v", f)
	}
}

func TestDrainNode(t *testing.T) {
	n, cluster := startTown(t)
	draining := func(changed bool) *granaryv1.DrainNodeResponse {
		voter := &granaryv1.Warning{Condition: "low_fault_tolerance", NodeId: 2,
			Message: "without node 2, each shard has one voter: a node's shards are unavailable while it is down, " +
				"and the loss of its disk can lose acknowledged events",
			Remedy: "add a node, or run granary node drain id:2 --cancel"}
		warning := &granaryv1.Warning{Condition: "zone_majority", NodeId: 2,
			Message: "without node 2, the loss of zone z can stop writes",
			Remedy:  "add a node in another zone, or run granary node drain id:2 --cancel"}
		return &granaryv1.DrainNodeResponse{Node: 2, Name: "n2", State: granaryv1.DrainState_DRAIN_STATE_UNDER_WAY,
			Replicas: 200, Leaders: 1, Changed: changed, Warnings: []*granaryv1.Warning{voter, warning}}
	}
	for _, test := range []struct {
		req    *granaryv1.DrainNodeRequest
		want   *granaryv1.DrainNodeResponse
		code   codes.Code
		reason string
	}{
		{&granaryv1.DrainNodeRequest{Node: "n2"}, draining(false), codes.OK, ""},
		{&granaryv1.DrainNodeRequest{Node: "n2", Force: true}, draining(true), codes.OK, ""},
		{&granaryv1.DrainNodeRequest{Node: "n2", Cancel: true}, &granaryv1.DrainNodeResponse{Node: 2, Name: "n2", Changed: true}, codes.OK, ""},
		{&granaryv1.DrainNodeRequest{Node: "n7"}, nil, codes.NotFound, answer.UnknownNode},
		{&granaryv1.DrainNodeRequest{}, nil, codes.InvalidArgument, answer.UnknownNode},
		{&granaryv1.DrainNodeRequest{Node: "n2", Cancel: true, Force: true}, nil, codes.InvalidArgument, answer.MalformedRequest},
	} {
		got, err := cluster.DrainNode(t.Context(), test.req)
		f := grpcFailure(err)
		if f.code != test.code || f.reason != test.reason || err == nil && !proto.Equal(got, test.want) {
			t.Errorf("%v: %v, %v", test.req, got, err)
		}
	}
	var web granaryv1.DrainNodeResponse
	if f := n.post(t, "/granary.v1.ClusterService/DrainNode", `{"node":"n2","force":true}`, &web); f.code != codes.OK || !web.GetChanged() {
		t.Errorf("by JSON: %+v", f)
	}
}

func TestMoveShard(t *testing.T) {
	n, cluster := startTown(t)
	for _, test := range []struct {
		req    *granaryv1.MoveShardRequest
		code   codes.Code
		reason string
	}{
		{&granaryv1.MoveShardRequest{Shard: 7, From: "n1", To: "n3"}, codes.OK, ""},
		{&granaryv1.MoveShardRequest{Shard: 8, From: "n1", To: "n3"}, codes.NotFound, answer.UnknownShard},
		{&granaryv1.MoveShardRequest{From: "n1", To: "n3"}, codes.InvalidArgument, answer.UnknownShard},
		{&granaryv1.MoveShardRequest{Shard: 7, To: "n3"}, codes.InvalidArgument, answer.UnknownNode},
		{&granaryv1.MoveShardRequest{Shard: 7, From: "n1"}, codes.InvalidArgument, answer.UnknownNode},
	} {
		got, err := cluster.MoveShard(t.Context(), test.req)
		want := &granaryv1.MoveShardResponse{Shard: 7, From: 1, To: 3, Version: 5, HeldUntil: timestamppb.New(now)}
		if f := grpcFailure(err); f.code != test.code || f.reason != test.reason || err == nil && !proto.Equal(got, want) {
			t.Errorf("%v: %v, %v", test.req, got, err)
		}
	}
	var web granaryv1.MoveShardResponse
	if f := n.post(t, "/granary.v1.ClusterService/MoveShard", `{"shard":"7","from":"n1","to":"n3"}`, &web); f.code != codes.OK || web.GetVersion() != 5 {
		t.Errorf("by JSON: %+v", f)
	}
}

func TestPlan(t *testing.T) {
	n, cluster := startTown(t)
	want := &granaryv1.PlanResponse{Next: []*granaryv1.PlannedChange{{Why: "shard 7: because", Shard: 7}}, Waits: []string{"patience"},
		Recent: []*granaryv1.PlannedChange{{Why: "n2: it left", Time: timestamppb.New(now)}}}
	if got, err := cluster.Plan(t.Context(), &granaryv1.PlanRequest{}); err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	var web granaryv1.PlanResponse
	if f := n.post(t, "/granary.v1.ClusterService/Plan", `{}`, &web); f.code != codes.OK || !proto.Equal(&web, want) {
		t.Errorf("by JSON: %+v, %v", f, &web)
	}
}

func TestListNodes(t *testing.T) {
	n, cluster := startTown(t)
	got, err := cluster.ListNodes(t.Context(), &granaryv1.ListNodesRequest{})
	if err != nil || len(got.Nodes) != 3 {
		t.Fatalf("%v %v", got, err)
	}
	want := []*granaryv1.Node{
		{Status: granaryv1.NodeStatus_NODE_STATUS_UP, ShardsHeld: 200, ShardsLed: 180},
		{Status: granaryv1.NodeStatus_NODE_STATUS_DOWN, ShardsHeld: 200},
		{Status: granaryv1.NodeStatus_NODE_STATUS_UP, ShardsHeld: 100,
			Load: &granaryv1.NodeLoad{Turns: 1, ResidentGrains: 2, ResidentBytes: 3, DiskBytes: 4, RefusesEvents: true, Work: &granaryv1.ShardLoad{}}},
	}
	for i, w := range want {
		w.Id, w.Name, w.ApiAddress = uint64(i+1), fmt.Sprintf("n%d", i+1), fmt.Sprintf("10.0.0.%d:7080", i+1)
		w.PeerAddress, w.GossipAddress, w.Zone, w.Version, w.Goarch, w.BootEpoch = "p", "g", "z", "v9", "amd64", 4
		w.Since = got.Nodes[i].Since
		if !proto.Equal(got.Nodes[i], w) || !w.Since.AsTime().Equal(now) {
			t.Errorf("got  %v\nwant %v", got.Nodes[i], w)
		}
	}
	var web granaryv1.ListNodesResponse
	if f := n.post(t, "/granary.v1.ClusterService/ListNodes", `{}`, &web); f.code != codes.OK || !proto.Equal(&web, got) {
		t.Errorf("by JSON: %+v", f)
	}
}

// TestListShards: pages of any size give each shard that is asked for once, in order.
func TestListShards(t *testing.T) {
	t.Parallel()
	n, cluster := startTown(t)
	for _, test := range []struct {
		node  uint64
		under bool
		want  func(id uint64) bool
	}{
		{0, false, func(uint64) bool { return true }},
		{3, false, func(id uint64) bool { return id%2 == 0 }},
		{0, true, func(uint64) bool { return true }},
		{9, false, func(uint64) bool { return false }},
	} {
		var want []uint64
		for id := uint64(1); id <= 200; id++ {
			if test.want(id) {
				want = append(want, id)
			}
		}
		for _, size := range []uint32{0, 1, 7, 100, 1000} {
			var got []uint64
			req := &granaryv1.ListShardsRequest{Node: test.node, UnderReplicated: test.under, PageSize: size}
			for pages := 0; pages == 0 || req.PageToken != ""; pages++ {
				page, err := cluster.ListShards(t.Context(), req)
				if err != nil {
					t.Fatal(err)
				}
				for _, s := range page.Shards {
					got = append(got, s.Id)
				}
				if size > 0 && len(page.Shards) > int(size) || page.NextPageToken != "" && len(page.Shards) == 0 || pages > 200 {
					t.Fatalf("a page of %d shards, %d asked for", len(page.Shards), size)
				}
				req.PageToken = page.NextPageToken
			}
			if !slices.Equal(got, want) {
				t.Errorf("node %d, under %v, pages of %d: got %v", test.node, test.under, size, got)
			}
		}
	}
	page, err := cluster.ListShards(t.Context(), &granaryv1.ListShardsRequest{PageSize: 6})
	if err != nil {
		t.Fatal(err)
	}
	heard := page.Shards[3].Replicas[1].LastHeard
	want := []*granaryv1.Shard{
		{Id: 5, FirstHash: 5 << 32, LastHash: 6<<32 - 1, Version: 2, Term: 7, AppliedIndex: 99, Unavailable: "why", UnderReplicated: true, WishedLeader: 1,
			Replicas: []*granaryv1.Replica{{Node: 1, Id: 1, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER, Match: 99},
				{Node: 2, Id: 2, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER, Match: 90, Lag: 9, LastHeard: heard}},
			Wish:  []*granaryv1.WishedReplica{{Node: 1, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER}, {Node: 3, Role: granaryv1.ReplicaRole_REPLICA_ROLE_LEARNER}},
			Moves: []*granaryv1.Move{{Node: 3, What: "image", BytesDone: 1, BytesTotal: 2}}},
		{Id: 6, FirstHash: 6 << 32, LastHash: 7<<32 - 1, Version: 2, Leader: 1, Term: 7, AppliedIndex: 99, UnderReplicated: true,
			Replicas: []*granaryv1.Replica{{Node: 1, Id: 1, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER, Match: 99},
				{Node: 2, Id: 2, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER, Match: 90, Lag: 9, LastHeard: heard},
				{Node: 3, Id: 3 | 1<<32, Role: granaryv1.ReplicaRole_REPLICA_ROLE_LEARNER, Match: 90, Lag: 9, LastHeard: heard}}},
	}
	for i, w := range want {
		if got := page.Shards[4+i]; !proto.Equal(got, w) || !heard.AsTime().Equal(now) {
			t.Errorf("got  %v\nwant %v", got, w)
		}
	}
	var web granaryv1.ListShardsResponse
	if f := n.post(t, "/granary.v1.ClusterService/ListShards", `{"pageSize":6}`, &web); f.code != codes.OK || !proto.Equal(&web, page) {
		t.Errorf("by JSON: %+v", f)
	}
	for _, bad := range []*granaryv1.ListShardsRequest{
		{PageSize: 1001}, {PageToken: "x"}, {PageToken: page.NextPageToken, Node: 1}, {PageToken: page.NextPageToken, UnderReplicated: true},
	} {
		_, err := cluster.ListShards(t.Context(), bad)
		if f := grpcFailure(err); f.code != codes.InvalidArgument || f.reason != "INVALID_PAGE" {
			t.Errorf("%v: %v", bad, err)
		}
	}
}

func TestTable(t *testing.T) {
	_, cluster := startTown(t)
	got, err := cluster.Table(t.Context(), &granaryv1.TableRequest{Known: "something else"})
	if err != nil || got.Unchanged || len(got.Shards) != 200 || got.Version == "" {
		t.Fatalf("%v %v", got, err)
	}
	for i, want := range map[int]*granaryv1.TableShard{
		3: {Id: 4, FirstHash: 4 << 32, LastHash: 5<<32 - 1, Leader: 1, LeaderAddress: "10.0.0.1:7080", Term: 7},
		4: {Id: 5, FirstHash: 5 << 32, LastHash: 6<<32 - 1, Term: 7},
	} {
		if !proto.Equal(got.Shards[i], want) {
			t.Errorf("got  %v\nwant %v", got.Shards[i], want)
		}
	}
	again, err := cluster.Table(t.Context(), &granaryv1.TableRequest{Known: got.Version})
	if err != nil || !again.Unchanged || len(again.Shards) != 0 || again.Version != got.Version {
		t.Errorf("with what is known already: %v %v", again, err)
	}
}

// TestNoCluster: a gateway that is told of no cluster has no such service, and says so.
func TestNoCluster(t *testing.T) {
	n := start(t)
	_, err := granaryv1.NewClusterServiceClient(n.conn).Status(t.Context(), &granaryv1.StatusRequest{})
	if f := grpcFailure(err); f.code != codes.Unimplemented {
		t.Errorf("%v", err)
	}
	if f := n.post(t, "/granary.v1.ClusterService/Status", `{}`, nil); f.code == codes.OK {
		t.Error("by JSON it is there")
	}
}

func TestListHotGrains(t *testing.T) {
	n, cluster := startTown(t)
	for limit, want := range map[uint32]int{0: 10, 3: 3, 100: 100} {
		got, err := cluster.ListHotGrains(t.Context(), &granaryv1.ListHotGrainsRequest{Limit: limit})
		if err != nil || len(got.GetGrains()) != want || !slices.Equal(got.GetSilentNodes(), []uint64{2}) {
			t.Fatalf("limit %d: %v %v", limit, got, err)
		}
		if g, want := got.GetGrains()[2], (&granaryv1.HotGrain{Grain: "account/2", Shard: 3, Node: 1, TurnsPerSecond: 998, MostTurnsPerSecond: 2000, ShareOfShard: 0.05}); !proto.Equal(g, want) {
			t.Errorf("got  %v\nwant %v", g, want)
		}
	}
	var web granaryv1.ListHotGrainsResponse
	if f := n.post(t, "/granary.v1.ClusterService/ListHotGrains", `{"limit":101}`, &web); f.code != codes.InvalidArgument {
		t.Errorf("too many: %+v", f)
	}
}
