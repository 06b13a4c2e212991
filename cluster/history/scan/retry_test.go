package scan

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/pace"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// failsOnce fails its first read: in the router with err, or else in the shard.
type failsOnce struct {
	routing.Router
	err    error
	failed bool
}

func (*failsOnce) Table() routing.Table { return routing.NewTable(1) }

func (f *failsOnce) Read(_ uint64, r *actors.Read) error {
	if !f.failed {
		if f.failed = true; f.err != nil {
			return f.err
		}
		r.Failed = actors.Unavailable
	}
	r.Done(r)
	return nil
}

func TestOverloadDoesNotShrinkPagesOfPastStates(t *testing.T) {
	for err, want := range map[error]int{routing.ErrOverloaded: 64, nil: 8} {
		request := &scanv1.PageRequest{Cursor: &scanv1.Cursor{}, At: 1, Limit: 64}
		_, failure := (&Cluster{Router: &failsOnce{err: err}}).page(t.Context(), request)
		if failure != nil || int(request.Limit) != want {
			t.Errorf("after %v: limit %d, want %d; error %v", err, request.Limit, want, failure)
		}
	}
}

func TestOverdueQueryAsksForUnpacedPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(pace.With(t.Context(), &testkit.Budget{}), time.Minute)
		defer cancel()
		for _, want := range []bool{false, true} {
			time.Sleep(20 * time.Second)
			request := &scanv1.PageRequest{Cursor: &scanv1.Cursor{}}
			_, err := (&Cluster{Router: &failsOnce{failed: true}}).page(ctx, request)
			if err != nil || request.Unpaced != want {
				t.Errorf("unpaced is %t, want %t; error %v", request.Unpaced, want, err)
			}
		}
	})
}
