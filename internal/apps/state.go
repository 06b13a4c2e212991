package apps

import (
	"context"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Evaluate returns what [Service.Features] would for the only key of a request, from its unpacked state after a seq.
func (s *Service) Evaluate(ctx context.Context, layout *pb.Layout, req *pb.ReadRequest, state *pb.Entity, seq uint64,
) (*appv1.FeatureRow, error) {
	row := evaluate(state, req, req.At)
	if req.Now || len(row.Approximate)+len(row.Incomplete) == 0 || !aggregate.Superseded(state, req.At) {
		return row, nil
	}
	return s.replay(ctx, req.Keys[0], seq, layout, req, row)
}
