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
