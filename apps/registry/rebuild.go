package registry

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// BackfillRunning is the error reason for a request that has to wait for an app's backfill.
const BackfillRunning = "BACKFILL_RUNNING"

// Rebuild starts a rebuild unless an equal one is running, and returns the number of its version.
func (r *Registry) Rebuild(ctx context.Context, name string, options *pb.AppRebuild, author string) (uint32, error) {
	for {
		a, err := r.LoadFresh(ctx, name)
		if err != nil {
			return 0, err
		}
		running := a.State.Backfill.GetRebuild()
		switch {
		case running != nil && running.DropExpired == options.DropExpired && (running.Recovered || !options.Recovered):
			return a.Pending.Number, nil
		case running == nil && a.Pending != nil:
			return 0, &answer.Refusal{Code: codes.FailedPrecondition, Reason: BackfillRunning, Message: fmt.Sprintf(
				"version %d of %s is still backfilling; wait until it is active, or roll it back", a.Pending.Number, name)}
		}
		e := &pb.Apply{Source: a.State.Active.Source, Spec: a.State.Active.Spec, Author: author, Bounds: r.partBounds(),
			ExpectedVersion: new(a.Newest().Number), Rebuild: options, Message: "rebuild"}
		if options.Recovered {
			e.Message = "rebuild after a recovery"
		}
		res := &appv1.ApplyAppResponse{}
		err = r.Grains.Ask(ctx, app.RegistryGrain(name), e, res)
		if err == nil || answer.Of(err).Reason != answer.Rejected { // a rejection means that another apply came first
			return res.Version, err
		}
	}
}
