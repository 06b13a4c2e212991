package backfill

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/internal/retry"
)

// finish does the work that needs all parts, if this is the last one. That work can be repeated. It reports whether the
// part may end.
func (w *worker) finish(ctx context.Context) (ready bool, _ error) {
	if w.part.Index < len(w.app.State.Backfill.Done)-1 {
		return true, nil
	}
	ordered := registry.OrderedSeries(w.app.Pending, w.part.Since)
	recovered := w.app.State.Backfill.Rebuild.GetRecovered()
	needed := recovered || len(ordered)+len(w.Retrain.Needed(w.app))+len(registrykind.Unsupplied(w.app.State.Pending)) > 0
	if !needed {
		return true, nil
	}
	err := w.awaitOthers(ctx)
	if err == nil && recovered {
		err = w.repairReviews(ctx)
	}
	if err != nil {
		return false, err
	}
	ready, err = w.listsLoaded(ctx)
	if !ready {
		return false, err
	}
	ready, err = w.Retrain.Prepare(ctx, w.app)
	if !ready {
		return false, err
	}
	err = w.supplyPending(ctx)
	if err == nil {
		err = w.orderTies(ctx, ordered)
	}
	if err == nil {
		err = w.awaitOthers(ctx) // another apply may have kept the backfill, but need other models
	}
	return err == nil, err
}

// listsLoaded reports whether the new lists have their rows. It waits while they grow, as under a series of edits.
func (w *worker) listsLoaded(ctx context.Context) (bool, error) {
	const quietTime, maxWaits = 3 * time.Second, 20
	var before uint32
	for range maxWaits {
		awaited, rows, err := w.Lists.Awaited(ctx, w.app)
		if err != nil || len(awaited) > 0 {
			return false, err
		}
		if rows == before {
			break
		}
		before = rows
		w.Grains.Clock.Wait(ctx, nil, quietTime)
	}
	return true, nil
}

// awaitOthers returns once all other parts have ended, if the pending version is still the same.
func (w *worker) awaitOthers(ctx context.Context) error {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		a, err := w.Apps.Read(ctx, w.part.App)
		switch {
		case err != nil:
			return err
		case a.State.Revision != w.app.State.Revision:
			return errStale
		case !slices.Contains(a.State.Backfill.Done[:w.part.Index], false):
			return nil
		}
		w.Grains.Clock.Wait(ctx, nil, retry.Nth(attempt, reloadPause, time.Second))
	}
	return answer.Routing(context.Cause(ctx))
}
