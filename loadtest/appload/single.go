package appload

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// service is the calls that take one event.
type service interface {
	SendEvents(context.Context, *appv1.SendEventsRequest, ...grpc.CallOption) (*appv1.SendEventsResponse, error)
	Rank(context.Context, *appv1.RankRequest, ...grpc.CallOption) (*appv1.RankResponse, error)
}

// SingleCalls returns the feed as a workload of [driver.Callers], which wait up to a deadline. They use gRPC if
// overHTTP is nil.
func (f *Feed) SingleCalls(deadline time.Duration, overHTTP *HTTP) driver.Workload[*Event] {
	w := f.Workload()
	w.Connect = driver.Callers(func(ctx context.Context, conn grpc.ClientConnInterface, e *Event) client.BatchResult {
		ctx, cancel := context.WithTimeout(ctx, deadline)
		defer cancel()
		var s service = appv1.NewAppServiceClient(conn)
		if overHTTP != nil {
			s = overHTTP
		}
		result := client.BatchResult{Events: 1}
		duplicate, err := f.call(ctx, s, e)
		if code := status.Code(err); code == codes.DeadlineExceeded || code == codes.Canceled {
			err = client.ErrUnknown
		}
		if err != nil {
			result.Exceptions = []client.Exception{{Err: err}}
		} else if duplicate {
			result.Duplicates = 1
		}
		return result
	})
	return w
}

func (f *Feed) call(ctx context.Context, s service, e *Event) (duplicate bool, _ error) {
	f.prepare(e)
	if e.kind.ranker != nil {
		response, err := s.Rank(ctx, f.rankRequest(e))
		if err == nil {
			f.noteList(e, response.Ranking)
		}
		return response.GetDuplicate(), err
	}
	e.stamp(&e.sent, time.Now().UnixMicro())
	response, err := s.SendEvents(ctx, &appv1.SendEventsRequest{App: f.spec.App, Event: e.kind.Name,
		Events: []string{e.json()}, BatchId: f.requestID(e)})
	if err != nil {
		return false, err
	}
	f.acknowledge(e, response, 0)
	return len(response.Duplicates) > 0, nil
}
