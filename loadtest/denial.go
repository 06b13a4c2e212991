package loadtest

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func isDenial(err error) bool {
	code := status.Code(err)
	return code == codes.Unauthenticated || code == codes.PermissionDenied
}

// guard returns connections that cancel a load when its credentials are refused. A load counts other refusals and
// continues.
func guard(conns []grpc.ClientConnInterface, cancel context.CancelCauseFunc) (guarded []grpc.ClientConnInterface) {
	for _, conn := range conns {
		guarded = append(guarded, denialGuard{conn, cancel})
	}
	return guarded
}

type denialGuard struct {
	grpc.ClientConnInterface
	cancel context.CancelCauseFunc
}

func (g denialGuard) check(err error) error {
	if isDenial(err) {
		g.cancel(err)
	}
	return err
}

func (g denialGuard) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	return g.check(g.ClientConnInterface.Invoke(ctx, method, req, reply, options...))
}

func (g denialGuard) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := g.ClientConnInterface.NewStream(ctx, desc, method, options...)
	if err != nil {
		return nil, g.check(err)
	}
	return guardedStream{stream, g}, nil
}

type guardedStream struct {
	grpc.ClientStream
	guard denialGuard
}

func (s guardedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	response, _ := m.(*granaryv1.PublishStreamResponse)
	for _, batch := range response.GetBatches() {
		if refused := batch.GetExceptions(); len(refused) > 0 { // a denial covers the whole batch
			_ = s.guard.check(status.ErrorProto(refused[0].GetResult().GetStatus()))
		}
	}
	return s.guard.check(err)
}
