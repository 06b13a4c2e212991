package admin

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/routing/answer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// storage implements gateway.Storage for members and standalone nodes.
type storage struct{ engine *engine.Engine }

func (s storage) Storage(ctx context.Context) *granaryv1.GetStorageResponse {
	return s.engine.Archiver.Storage(ctx)
}

func (s storage) Abandon(ctx context.Context, req *granaryv1.AbandonSegmentRequest,
) (*granaryv1.AbandonSegmentResponse, error) {
	response, err := s.engine.Archiver.Abandon(ctx, req)
	switch {
	case err == nil:
		return response, nil
	case errors.Is(err, archiver.ErrUnknownSegment):
		return nil, refuse(codes.NotFound, answer.UnknownSegment, "%v", err)
	case errors.Is(err, archiver.ErrNotLost):
		return nil, refuse(codes.FailedPrecondition, answer.SegmentNotLost, "%v", err)
	}
	return nil, retryable(refuse(codes.Unavailable, answer.ShardUnavailable, "%v; repeat the request", err))
}

func (s storage) Compact(ctx context.Context, id uint64) (*granaryv1.CompactStorageResponse, error) {
	response, err := s.engine.Archiver.Compact(ctx, id)
	if errors.Is(err, archiver.ErrUnknownCompaction) {
		return nil, answer.Invalid(answer.MalformedRequest, "id", "%v", err)
	}
	return response, err
}
