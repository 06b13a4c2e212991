package appload

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// service is the calls that take one event.
type service interface {
	SendEvents(context.Context, *appv1.SendEventsRequest, ...grpc.CallOption) (*appv1.SendEventsResponse, error)
	Rank(context.Context, *appv1.RankRequest, ...grpc.CallOption) (*appv1.RankResponse, error)
}

// call sends an event in a call of its own.
func (f *Feed) call(ctx context.Context, conn grpc.ClientConnInterface, e *Event) (duplicate bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.o.Deadline)
	defer cancel()
	var s service = appv1.NewAppServiceClient(conn)
	if f.o.HTTP != nil {
		s = f.o.HTTP
	}
	duplicate, err = f.sendTo(ctx, s, e)
	if code := status.Code(err); code == codes.DeadlineExceeded || code == codes.Canceled {
		err = client.ErrUnknown
	}
	return duplicate, err
}

func (f *Feed) sendTo(ctx context.Context, s service, e *Event) (duplicate bool, _ error) {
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
