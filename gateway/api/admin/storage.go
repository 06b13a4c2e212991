package admin

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// storage is gateway.Storage.
type storage interface {
	Storage(ctx context.Context) *v1.GetStorageResponse
	Compact(ctx context.Context, id uint64) (*v1.CompactStorageResponse, error)
}

// abandoner is implemented by a [storage] that can give up lost segments.
type abandoner interface {
	Abandon(context.Context, *v1.AbandonSegmentRequest) (*v1.AbandonSegmentResponse, error)
}

const maxSegmentName = 256

var errNoStorage = &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod,
	Message: "this gateway has no access to the cluster's storage"}

func (s *Service) getStorage(ctx context.Context, _ *v1.GetStorageRequest) (*v1.GetStorageResponse, error) {
	if c, ok := s.Cluster.(storage); ok {
		return c.Storage(ctx), nil
	}
	return nil, errNoStorage
}

func (s *Service) compactStorage(ctx context.Context, r *v1.CompactStorageRequest) (*v1.CompactStorageResponse, error) {
	if c, ok := s.Cluster.(storage); ok {
		return c.Compact(ctx, r.GetId())
	}
	return nil, errNoStorage
}

func (s *Service) abandonSegment(ctx context.Context, r *v1.AbandonSegmentRequest) (*v1.AbandonSegmentResponse, error) {
	if r.GetSegment() == "" || len(r.GetSegment()) > maxSegmentName {
		return nil, answer.Invalid(answer.MalformedRequest, "segment", "must be the name of a lost segment")
	}
	if c, ok := s.Cluster.(abandoner); ok {
		return c.Abandon(ctx, r)
	}
	return nil, errNoStorage
}
