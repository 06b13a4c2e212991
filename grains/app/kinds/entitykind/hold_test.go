package entitykind

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// holder is an entity that counts events, with its leader.
type holder struct {
	t      *testing.T
	state  *pb.Entity
	served grains.Served
}

func newHolder(t *testing.T) *holder {
	now := time.Unix(1_700_000_000, 0)
	return &holder{t: t, state: &pb.Entity{}, served: grains.Served{Now: now, Time: now}}
}

func (h *holder) samples(at time.Time) []byte {
	var b aggregate.Builder
	b.Add(1, aggregate.Sample{Time: at.UnixMicro()})
	return b.Update.Samples
}

// read checks the count that an event sees, whose read has started some time ago.
func (h *holder) read(token uint64, ago time.Duration, want int64) (response []byte) {
	h.t.Helper()
	started := h.served.Now.Add(-ago)
	request, _ := (&pb.EvaluateRequest{At: noTime, Started: started.UnixMicro(), Token: token, Samples: h.samples(started),
		Queries: []*pb.Query{{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_COUNT}}}).MarshalVT()
	response, err := serveFeatures(&h.served, h.state, request)
	res := &pb.EvaluateResponse{}
	if err != nil || res.UnmarshalVT(response) != nil {
		h.t.Fatal(err)
	}
	if got, _ := plan.ConsumeValue(res.Values[1:]); got != want {
		h.t.Errorf("event %d counts %v, want %d", token, got, want)
	}
	return response
}

func (h *holder) update(token uint64) {
	aggregate.Change(h.state, true, nil, h.samples(h.served.Now), nil)
	noteArrival(h.state, token, h.served.Now.UnixMicro())
	h.served.Seq, h.served.Time = h.served.Seq+1, h.served.Now
}

func (h *holder) pass(d time.Duration) { h.served.Now = h.served.Now.Add(d) }

func TestHeldEventsCountOnce(t *testing.T) {
	h := newHolder(t)
	h.read(1, 0, 0)
	h.read(2, time.Second, 1) // its node's clock is behind
	h.read(1, 0, 0)           // a retry keeps its place
	h.update(2)
	h.read(3, 0, 2)
	h.update(1)
	h.update(3)
	h.read(4, 0, 3)
	h.pass(HoldFor) // 4 was never stored
	h.read(5, 0, 3)
}

func TestReadAfterItsUpdateHoldsNothing(t *testing.T) {
	h := newHolder(t)
	h.update(1)
	h.served.Memory = nil // a new leader
	h.read(1, time.Second, 1)
	h.read(2, 0, 1)

	h.pass(HoldFor)
	h.update(2) // the state forgets 1
	h.read(1, HoldFor+time.Second, 2)
	h.read(3, 0, 2)
}

func TestHoldOutlastedByManyUpdates(t *testing.T) {
	h := newHolder(t)
	h.read(1, 0, 0)
	for token := range uint64(2 * maxArrivals) {
		h.pass(time.Millisecond)
		h.update(1 + token)
	}
	h.read(0, 0, 2*maxArrivals)
	if len(h.state.Arrivals) != maxArrivals*arrivalBytes {
		t.Errorf("the state lists %d bytes of arrivals", len(h.state.Arrivals))
	}
}

func TestCombinedUpdatesEndHolds(t *testing.T) {
	h := newHolder(t)
	h.read(1, 0, 0)
	h.pass(time.Second)
	aggregate.Change(h.state, true, nil, h.samples(h.served.Now), nil) // the retry of 1, after the key turned hot
	forgetArrivals(h.state, h.served.Now.UnixMicro())
	h.served.Seq++
	h.update(2)
	h.read(3, 0, 2)
}

func TestHoldSurvivesTheUpdatesThatReadsHaveSeen(t *testing.T) {
	h := newHolder(t)
	h.read(1, 0, 0)
	for n := range int64(2 * maxArrivals) {
		h.pass(time.Millisecond)
		h.read(uint64(2+n), 0, 1+n)
		h.update(uint64(2 + n))
	}
	h.update(1)
	h.read(0, 0, 1+2*maxArrivals)
}

func TestDegradedRetryDoesNotCountItself(t *testing.T) {
	h := newHolder(t)
	h.read(1, 0, 0)
	h.read(2, 0, 1)
	borrowed := grains.Fetched{Response: h.read(3, 0, 2), Degraded: true}
	for token, want := range map[uint64]any{1: nil, 2: nil, 3: int64(2), 4: int64(2)} {
		c := columns{Values: make([]any, 1), Precisions: make([]aggregate.Precision, 1)}
		c.fromResponse(borrowed, 0, token, h.served.Now.UnixMicro())
		if c.Values[0] != want || (c.Precisions[0] == aggregate.Incomplete) != (want == nil) {
			t.Errorf("event %d: got %v, want %v", token, c, want)
		}
	}
}

func TestDegradedDecisionUsesOnlyRecentValuesOfItsVersion(t *testing.T) {
	const at, stamp = int64(1e15), 7
	response, _ := (&pb.EvaluateResponse{At: at, Stamp: stamp, Values: plan.AppendValue([]byte{0}, int64(3))}).MarshalVT()
	for _, test := range []struct {
		stamp uint64
		later time.Duration
		want  any
	}{{stamp, time.Second, int64(3)}, {stamp, time.Hour, nil}, {stamp + 1, 0, nil}} {
		c := columns{Values: make([]any, 1), Precisions: make([]aggregate.Precision, 1)}
		c.fromResponse(grains.Fetched{Response: response, Degraded: true}, test.stamp, 1, at+test.later.Microseconds())
		if c.Values[0] != test.want || (c.Precisions[0] == aggregate.Incomplete) != (test.want == nil) {
			t.Errorf("%+v: got %v", test, c)
		}
	}
}
