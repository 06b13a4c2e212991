package app

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/analyze/revenue"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/pace"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/query/sql"
)

// RevenueSlots is the number of measurements that a node runs at once. Further ones wait.
const RevenueSlots = 2

// Revenue serves RevenueService.
type Revenue struct {
	Apps    *apps.Services
	Scanner *scan.Cluster
	Life    *api.Lifecycle
	Slots   *semaphore.Weighted
	// Limits and Budget are as in [Backtests].
	Limits sql.Limits
	Budget pace.Budget
}

// Methods implements [api.Service].
func (s *Revenue) Methods() []api.Method {
	return []api.Method{
		api.ServerStream(appv1.RevenueService_MeasureRevenue_FullMethodName, "MeasureRevenue", s.measureRevenue).
			Needs(readApp).AlsoAsEvents(),
	}
}

// measureRevenue works in another goroutine, so a client that does not read holds no slot.
func (s *Revenue) measureRevenue(req *appv1.MeasureRevenueRequest, srv grpc.ServerStream) error {
	ctx, stop := s.Life.UntilStopping(srv.Context())
	defer stop()
	ctx, cancel := s.Limits.WithHistoryTimeout(pace.With(ctx, s.Budget))
	defer cancel()
	var read atomic.Uint64
	var report *appv1.RevenueReport
	done := make(chan error, 1)
	s.Life.Go(func() {
		var err error
		report, err = s.measure(ctx, req.App, &read)
		done <- err
	})
	tick := time.Tick(backtestProgressEvery)
	for {
		select {
		case <-tick:
			err := srv.SendMsg(&appv1.MeasureRevenueResponse{Read: read.Load()})
			if err != nil {
				return err
			}
		case err := <-done:
			err = cmp.Or(context.Cause(ctx), sql.TempFileError(err))
			if err != nil {
				return answer.FromStatus(err)
			}
			return srv.SendMsg(&appv1.MeasureRevenueResponse{Read: read.Load(), Report: report})
		}
	}
}

func (s *Revenue) measure(ctx context.Context, name string, read *atomic.Uint64) (*appv1.RevenueReport, error) {
	err := s.Slots.Acquire(ctx, 1)
	if err != nil {
		return nil, err
	}
	defer s.Slots.Release(1)
	a, err := s.Apps.Registry.LoadFresh(ctx, name)
	if err != nil {
		return nil, err
	}
	q := revenue.Query{Active: a.Active, History: a.State.History, Reserve: sharedSpace(s.Limits.TempBytes)}
	q.Experiments, err = s.Apps.Monitor.Experiments(ctx, a.Active)
	if err != nil {
		return nil, err
	}
	events := &history.Reader{App: a, Locate: s.Apps.Locate, Scanner: s.Scanner, Scanned: read, Reserve: q.Reserve}
	return revenue.Measure(ctx, q, events)
}
