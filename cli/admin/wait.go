package admin

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// waitPoll is the pause between two looks at an operation that is waited for.
const waitPoll = 500 * time.Millisecond

// withReason appends what the operation on a node or shard waits for. The other id is 0. A failed call only leaves the
// reason out.
func withReason(ctx context.Context, c grpc.ClientConnInterface, text string, node, shard uint64) string {
	plan, _ := granaryv1.NewClusterServiceClient(c).Plan(ctx, &granaryv1.PlanRequest{})
	for _, op := range plan.GetPending() {
		if op.GetNode() == node && op.GetShard() == shard {
			return cli.Plain(text + "; " + op.GetWhy())
		}
	}
	return cli.Plain(text)
}
