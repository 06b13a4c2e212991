package gateway_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/flow"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

type flowCluster struct {
	gateway.Cluster
	controller *flow.Controller
}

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
