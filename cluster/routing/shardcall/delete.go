package shardcall

import (
	"context"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var deleteMethod = NewWrite(v1.RetentionService_DeleteGrain_FullMethodName, Status, DeleteIn)

// DeleteGrain deletes a grain of any kind. The response is empty if the grain does not exist.
func (c Caller) DeleteGrain(ctx context.Context, grain grains.Ref) (*v1.DeleteGrainResponse, error) {
	return deleteMethod.OnGrain(ctx, c, grain, &v1.DeleteGrainRequest{Grain: grain.String()})
}

// DeleteIn is [Caller.DeleteGrain] for a method that runs on the grain's shard.
func DeleteIn(w actors.Writer, req *v1.DeleteGrainRequest) (*v1.DeleteGrainResponse, error) {
	kind, key, _ := strings.Cut(req.GetGrain(), "/")
	switch r := w.Delete(kind, key); r.Outcome {
	case actors.Folded:
		return &v1.DeleteGrainResponse{Records: r.Seq - 1, Position: answer.Position(r.Position)}, nil
	case actors.NotFound:
		return &v1.DeleteGrainResponse{}, nil
	default:
		return nil, answer.Outcome(r.Outcome, r.Reason)
	}
}
