package admin

import (
	"context"
	"math"
	"net"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// splittingCluster refuses its first split, as if the shard were moving.
type splittingCluster struct {
	v1.UnimplementedClusterServiceServer
	mu      sync.Mutex
	ranges  [][2]uint64
	refused bool
}

func (c *splittingCluster) ListShards(context.Context, *v1.ListShardsRequest) (*v1.ListShardsResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := &v1.ListShardsResponse{}
	for i, r := range c.ranges {
		out.Shards = append(out.Shards, &v1.Shard{Id: uint64(i + 1), FirstHash: r[0], LastHash: r[1]})
	}
	return out, nil
}

func (c *splittingCluster) SplitShard(_ context.Context, req *v1.SplitShardRequest) (*v1.SplitShardResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.refused {
		c.refused = true
		return nil, status.Error(codes.Aborted, "its replicas are being changed")
	}
	first, last := c.ranges[req.Shard-1][0], c.ranges[req.Shard-1][1]
	middle := first + (last-first)/2
	c.ranges[req.Shard-1][1] = middle
	c.ranges = append(c.ranges, [2]uint64{middle + 1, last})
	return &v1.SplitShardResponse{Shard: req.Shard, NewShard: uint64(len(c.ranges))}, nil
}

func (*splittingCluster) Plan(context.Context, *v1.PlanRequest) (*v1.PlanResponse, error) {
	return &v1.PlanResponse{Pending: []*v1.PendingOperation{
		{Node: 1, Why: "another operation"}, {Shard: 1, Why: "d (node 4) is not responding"}}}, nil
}

func TestSplitToTakesTheWidestAndSaysWhatItWaitsFor(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	v1.RegisterClusterServiceServer(server, &splittingCluster{ranges: [][2]uint64{{0, math.MaxUint64}}})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()

	var out, progress strings.Builder
	for _, to := range []string{"--to=4", "--to=4", "--to=3"} { // only the first run has anything to do
		cmd := shardCommand(&cli.App{Out: &out, Err: &progress, Screen: cli.Screen{ErrTerminal: true}})
		cmd.SetArgs([]string{"split", to, "--timeout=5m", "--target", listener.Addr().String()})
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	want := "split shard 1: 2\nsplit shard 1: 3\nsplit shard 2: 4\nthe cluster has 4 shards\nthe cluster has 4 shards\n" +
		"the cluster has 4 shards, more than 3: shards cannot be merged\n"
	if got := strings.ReplaceAll(out.String(), "the upper half of its hash range is now shard ", ""); got != want {
		t.Errorf("got:\n%s", got)
	}
	if !strings.Contains(progress.String(), "are being changed; d (node 4) is not responding") {
		t.Errorf("the progress is %q", &progress)
	}
}
