package driver

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// publishing answers each Publish after a millisecond, and fails one of them.
type publishing struct {
	grpc.ClientConnInterface
	failing                 int64
	calls, inFlight, atOnce atomic.Int64
}

func (p *publishing) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	n := p.inFlight.Add(1)
	defer p.inFlight.Add(-1)
	for most := p.atOnce.Load(); n > most; most = p.atOnce.Load() {
		p.atOnce.CompareAndSwap(most, n)
	}
	time.Sleep(time.Millisecond)
	if p.calls.Add(1) == p.failing {
		return status.Error(codes.Unavailable, "gone")
	}
	reply.(*granaryv1.PublishResponse).Results = []*granaryv1.Result{{}}
	return nil
}

func TestCallersPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &publishing{}
		o := Options{Conns: []grpc.ClientConnInterface{conn}, Callers: 5}
		r, err := Run(t.Context(), feedOf(generated(2)), o, nil)
		if want := count(generated(2)); err != nil || r.Acknowledged != want || conn.atOnce.Load() != 5 {
			t.Errorf("%d of %d events, %d at once: %v", r.Acknowledged, want, conn.atOnce.Load(), err)
		}
	})
}

// As a refusal, an event that was journaled after all would fail a recount.
func TestFailedPublishEndsTheRunAndIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Conns: []grpc.ClientConnInterface{&publishing{failing: 20}}, Callers: 5}
		r, err := Run(t.Context(), feedOf(generated(2)), o, nil)
		if status.Code(err) != codes.Unavailable || r.Unknown != 1 || r.Refused != 0 || r.Sent > 30 {
			t.Errorf("got %v after %+v", err, r)
		}
	})
}
