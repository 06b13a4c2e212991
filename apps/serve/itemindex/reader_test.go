package itemindex

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// twoShards is a router and its clock. Shard 1 has the items 0 to 999, and shard 2 gives a fixed response.
type twoShards struct {
	routing.Router
	second *pb.ItemsResponse
	now    time.Time
}

func (s *twoShards) Now() time.Time { return s.now }

func (s *twoShards) Wait(_ context.Context, c <-chan struct{}, d time.Duration) bool {
	if c == nil {
		s.now = s.now.Add(d)
	}
	return c != nil
}

func (*twoShards) Table() routing.Table { return routing.NewTable(2) }

func (s *twoShards) Read(shard uint64, r *actors.Read) error {
	req, res := &pb.ItemsRequest{}, s.second
	err := req.UnmarshalVT(r.Call.Request)
	if err != nil {
		return err
	}
	if shard == 1 {
		res = &pb.ItemsResponse{More: req.Limit < 1000, LastHash: math.MaxUint64}
		for i := range min(req.Limit, 1000) {
			res.Keys = append(res.Keys, fmt.Sprint(i))
			res.Values = append(res.Values, float64(i))
		}
	}
	if res == nil {
		return errors.New("no leader")
	}
	r.Call.Response, err = res.MarshalVT()
	return err
}

func TestReaderReportsMissingItems(t *testing.T) {
	for name, test := range map[string]struct {
		second   *pb.ItemsResponse
		degraded bool
		waits    time.Duration
	}{
		"healthy":    {&pb.ItemsResponse{LastHash: math.MaxUint64}, false, 0},
		"down":       {nil, true, 0},
		"unreadable": {&pb.ItemsResponse{LastHash: math.MaxUint64, Unreadable: true}, true, 0},
		"building":   {&pb.ItemsResponse{LastHash: math.MaxUint64, Behind: true}, true, buildTimeout},
		"split":      {&pb.ItemsResponse{LastHash: math.MaxUint64 - 9}, true, buildTimeout},
	} {
		shards, r := &twoShards{second: test.second}, NewReader()
		call := Call{Caller: shardcall.Caller{Router: shards, Clock: shards},
			Await: func(_ uint64, _ time.Time, wait func(context.Context) error) error { return wait(t.Context()) }}
		q := ranking.ItemQuery{Index: &plan.ItemIndex{MaxAge: time.Minute}}
		for _, q.Limit = range []int{10, 500} { // only the first waits
			got := r.Read(t.Context(), call, q)
			waited := shards.now.Sub(time.Time{})
			if len(got.Keys) != q.Limit || !got.More || got.Degraded != test.degraded || waited != test.waits {
				t.Errorf("%s: got %+v after %v", name, got, waited)
			}
		}
		shards.second, shards.now = &pb.ItemsResponse{LastHash: math.MaxUint64}, shards.now.Add(degradedAge)
		if r.Read(t.Context(), call, q).Degraded {
			t.Errorf("%s: still degraded", name)
		}
	}
}

func TestMergeStopsWhereAShardHasMore(t *testing.T) {
	keys, _, more := merge([]*pb.ItemsResponse{
		{Keys: []string{"b", "d"}, Values: []float64{1, 9}},
		{Keys: []string{"a", "c"}, Values: []float64{1, 2}, More: true},
	})
	if got := fmt.Sprint(keys, more); got != "[a b c] true" {
		t.Errorf("got %s", got)
	}
}
