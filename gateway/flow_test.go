package gateway_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

type flowCluster struct {
	gateway.Cluster
	controller *flow.Controller
}

func (flowCluster) Leaders() []overview.Leader { return nil }

func (c flowCluster) Flow() *flow.Controller { return c.controller }

// startFull starts a gateway whose window is full until release is called. Each request for a ticket signals waiting.
func startFull(t *testing.T) (n *node, waiting <-chan struct{}, release func()) {
	signal := make(chan struct{}, 1)
	c := flow.New(func(time.Duration) {
		select {
		case signal <- struct{}{}:
		default:
		}
	})
	n = start(t, func(o *gateway.Options) { o.Cluster = flowCluster{controller: c} })
	blocker := &flow.Ticket{Source: new(flow.Source), Cost: 1 << 30, Grant: func() {}}
	c.Request(time.Now().Add(time.Hour), blocker) // never overdue
	return n, signal, func() { c.Cancel(time.Now(), blocker) }
}

func (n *node) records(grain string) (count int) {
	n.set(func(m *memory) {
		if g := m.grains[grain]; g != nil {
			count = len(g.records)
		}
	})
	return count
}

func TestCallsPassWaitingStreams(t *testing.T) {
	for _, stop := range []bool{false, true} {
		n, waiting, release := startFull(t)
		w := n.stream(t)
		w.open("p", 1)
		w.batch(1, 1, charged("box/stream", "", 1))
		<-waiting
		n.publish(t, charged("box/call", "", 1))
		if n.records("box/stream") != 0 {
			t.Error("the stream did not wait")
		}
		if stop {
			n.halt(t, time.Minute)
		} else {
			release()
		}
		if w.until(1); n.records("box/stream") != 1 || len(w.exceptions(1)) > 0 {
			t.Errorf("stop %t: the waiting batch was not applied", stop)
		}
	}
}

func TestBulkCallIsRefusedWithoutEffect(t *testing.T) {
	t.Parallel()
	n, waiting, release := startFull(t)
	bulk := &granaryv1.PublishRequest{Events: slices.Repeat([]*granaryv1.Event{charged("box/bulk", "", 1)}, 100)}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-waiting; cancel() }()
	if _, err := n.events.Publish(ctx, bulk); grpcFailure(err).code != codes.Canceled {
		t.Errorf("canceled call: %v", err)
	}
	_, err := n.events.Publish(t.Context(), bulk)
	if f := grpcFailure(err); f.code != codes.ResourceExhausted || f.reason != "GATEWAY_OVERLOADED" || f.retry == 0 {
		t.Errorf("got %+v", f)
	}
	release()
	if n.publish(t, bulk.Events...); n.records("box/bulk") != 100 {
		t.Errorf("%d records after one accepted call", n.records("box/bulk"))
	}
}

func TestSourcesWaitForAdmission(t *testing.T) {
	n, waiting, _ := startFull(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		select {
		case <-waiting:
			cancel()
		case <-ctx.Done():
		}
	}()
	req := &pb.PublishRequest{Producer: "p", Messages: []*pb.TopicMessage{{Sequence: 1}}}
	if _, err := n.gateway.Broker().PublishTo(ctx, &pb.Topic{Partitions: 1}, req); answer.Of(err).Code != codes.Canceled {
		t.Errorf("got %v", err)
	}
}

func TestBulkCallsWaitBehindOverdueOnes(t *testing.T) {
	for _, grains := range []int{1, 32} {
		c := flow.New(func(time.Duration) {})
		n := start(t, func(o *gateway.Options) { o.Cluster = flowCluster{controller: c} })
		bulk := &granaryv1.PublishRequest{}
		for i := range 32 {
			bulk.Events = append(bulk.Events, charged("box/"+strconv.Itoa(i%grains), "", 1))
		}
		n.set(func(m *memory) { m.hold = true })
		go func() { _, _ = n.events.Publish(t.Context(), bulk) }()
		testkit.Eventually(t, "a shard holds the call", func() bool { return n.waiting() > 0 })
		c.Tick(time.Now().Add(time.Hour))
		n.set(func(m *memory) { m.hold = false })
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		if _, err := n.events.Publish(ctx, bulk); grpcFailure(err).code != codes.DeadlineExceeded {
			t.Errorf("%d grains: the retry did not wait: %v", grains, err)
		}
		cancel()
		if grains == 1 { // another shard
			n.publish(t, slices.Repeat([]*granaryv1.Event{charged("box/other", "", 1)}, 32)...)
		}
		n.release()
		n.publish(t, bulk.Events...)
	}
}

func TestImportDoesNotYieldToItsOwnRecords(t *testing.T) {
	c := flow.New(func(time.Duration) {})
	var servesCalls atomic.Bool
	c.Announce = func(r flow.Report) { servesCalls.Store(servesCalls.Load() || r.Calls) }
	n := start(t, func(o *gateway.Options) { o.Cluster = flowCluster{controller: c} })
	ask := func(grain string) { // a refused call counts too
		_, _ = granaryv1.NewEventServiceClient(n.conn).Ask(t.Context(),
			&granaryv1.AskRequest{Event: &granaryv1.Event{Grain: grain, Type: "Unknown"}})
	}
	for range 20 {
		ask("granary.import/app/a:1")
	}
	if servesCalls.Load() {
		t.Error("an import's records count as calls")
	}
	testkit.Eventually(t, "other asks count as calls", func() bool {
		ask("account/1")
		return servesCalls.Load()
	})
}
