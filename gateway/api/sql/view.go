package sql

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// maxFollows is low because each holds a SQLite instance.
const maxFollows = 32

var (
	readView  = api.Access{Action: auth.Read, Target: viewTarget}
	adminView = api.Access{Action: auth.Admin, Target: viewTarget}
)

// viewTarget is the topic of a view.
func viewTarget(req any) api.Target {
	return api.Target{Stream: req.(interface{ GetView() string }).GetView()}
}

func (s *Service) follow(req *sqlv1.FollowRequest, srv grpc.ServerStream) error {
	defer s.follows.Add(-1)
	if s.follows.Add(1) > maxFollows {
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.QueriesOverloaded, RetryAfter: time.Second,
			Message: "the node is at its limit of continuous queries; retry on another node"}
	}
	ctx, cancel := s.Life.UntilStopping(srv.Context())
	defer cancel()
	return sqlFailure(ctx, s.Views.Follow(ctx, req, s.allowTables(ctx),
		func(res *sqlv1.FollowResponse) error { return s.sendInTime(ctx, srv, res) }))
}

// sendInTime gives up on a client that does not read. The handler must then return, which ends the blocked send.
func (s *Service) sendInTime(ctx context.Context, srv grpc.ServerStream, res any) error {
	sent, timeout := make(chan error, 1), s.SendTimeout
	s.Life.Go(func() { sent <- srv.SendMsg(res) })
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(timeout):
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.SlowReader,
			Message: "the client did not read the rows for " + timeout.String() + "; read faster, or create a view"}
	}
}

func (s *Service) createView(ctx context.Context, req *sqlv1.CreateViewRequest) (*sqlv1.CreateViewResponse, error) {
	ctx, cancel := s.Life.UntilStopping(ctx) // the call is safe to repeat
	defer cancel()
	select {
	case s.slots <- struct{}{}: // validation runs the statement
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return nil, sqlFailure(ctx, ctx.Err())
	}
	res, err := s.Views.Create(ctx, req, s.allowTables(ctx))
	return res, sqlFailure(ctx, err)
}

func (s *Service) listViews(ctx context.Context, _ *sqlv1.ListViewsRequest) (*sqlv1.ListViewsResponse, error) {
	definitions, err := s.Broker.Views(ctx)
	res := &sqlv1.ListViewsResponse{}
	for _, d := range definitions {
		if !s.Guard.Visible(ctx, api.Target{Stream: d.Name}) {
			continue
		}
		v, err := s.Views.Describe(ctx, d)
		if err != nil {
			return nil, err
		}
		res.Views = append(res.Views, v)
	}
	return res, err
}

func (s *Service) getView(ctx context.Context, req *sqlv1.GetViewRequest) (*sqlv1.GetViewResponse, error) {
	d, err := s.Broker.View(ctx, req.View)
	if err != nil {
		return nil, err
	}
	v, err := s.Views.Describe(ctx, d)
	if err != nil {
		return nil, err
	}
	v.Warnings = s.Views.Warnings(ctx, d)
	return &sqlv1.GetViewResponse{View: v}, nil
}

func (s *Service) skipViewRows(
	ctx context.Context, req *sqlv1.SkipViewRowsRequest,
) (*sqlv1.SkipViewRowsResponse, error) {
	return &sqlv1.SkipViewRowsResponse{}, s.Views.Skip(ctx, req)
}

func (s *Service) deleteView(ctx context.Context, req *sqlv1.DeleteViewRequest) (*sqlv1.DeleteViewResponse, error) {
	return &sqlv1.DeleteViewResponse{}, s.Broker.DeleteView(ctx, req.View)
}
