package gateway

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway/answer"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Storage is implemented by a [Cluster] that seals its history.
type Storage interface {
	// Storage describes all shards and nodes.
	Storage(ctx context.Context) *v1.GetStorageResponse
	// Compact starts a compaction if id is 0, and reports its progress. Its errors are of [answer.Refusal].
	Compact(ctx context.Context, id uint64) (*v1.CompactStorageResponse, error)
}

// abandoner is implemented by a [Storage] that can give up lost segments.
type abandoner interface {
	Abandon(context.Context, *v1.AbandonSegmentRequest) (*v1.AbandonSegmentResponse, error)
}

const maxSegmentName = 256

var errNoStorage = &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod,
	Message: "this gateway has no access to the cluster's storage"}

func (g *Gateway) getStorage(ctx context.Context, _ *v1.GetStorageRequest) (*v1.GetStorageResponse, error) {
	if s, ok := g.opts.Cluster.(Storage); ok {
		return s.Storage(ctx), nil
	}
	return nil, errNoStorage
}

func (g *Gateway) compactStorage(ctx context.Context, r *v1.CompactStorageRequest) (*v1.CompactStorageResponse, error) {
	if s, ok := g.opts.Cluster.(Storage); ok {
		return s.Compact(ctx, r.GetId())
	}
	return nil, errNoStorage
}

func (g *Gateway) abandonSegment(ctx context.Context, r *v1.AbandonSegmentRequest) (*v1.AbandonSegmentResponse, error) {
	if r.GetSegment() == "" || len(r.GetSegment()) > maxSegmentName {
		return nil, answer.Invalid(answer.MalformedRequest, "segment", "must be the name of a lost segment")
	}
	if s, ok := g.opts.Cluster.(abandoner); ok {
		return s.Abandon(ctx, r)
	}
	return nil, errNoStorage
}
