package backfill

import (
	"context"
	"time"

	"github.com/granary-dev/granary/internal/problem"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	recoveryPoll      = 500 * time.Millisecond
	recoveryCondition = "app_rebuilding"
)

// RebuildAfterRecovery returns once every app from before a time has been rebuilt since, or ctx has ended. It restarts
// a rebuild that an apply has canceled.
func (s *Service) RebuildAfterRecovery(ctx context.Context, recovered time.Time, board *problem.Board) error {
	waiting := map[string]bool{}
	for ; ctx.Err() == nil; s.Grains.Clock.Wait(ctx, nil, recoveryPoll) {
		index, err := s.Apps.Index(ctx)
		if err != nil {
			continue
		}
		for _, listing := range index {
			waiting[listing.Name] = true
		}
		for name := range waiting {
			done, err := s.rebuildRecovered(ctx, name, recovered.UnixMicro())
			if done {
				delete(waiting, name)
				board.Clear(recoveryCondition, name)
				continue
			}
			remedy := "wait for the rebuild; granary app show " + name + " has its progress"
			if err != nil {
				remedy = "the rebuild cannot start yet: " + err.Error()
			}
			board.Set(problem.Problem{Condition: recoveryCondition, Subject: name, Remedy: remedy,
				Message: "after the recovery, the features of " + name + " may lack events or count them twice"})
		}
		if len(waiting) == 0 {
			return nil
		}
	}
	return ctx.Err()
}

func (s *Service) rebuildRecovered(ctx context.Context, name string, recovered int64) (done bool, _ error) {
	a, err := s.Apps.Read(ctx, name)
	switch {
	case err != nil:
		return false, err
	case a.App == nil || max(a.State.Created, a.State.Rebuilt) >= recovered:
		return true, nil
	case a.State.Backfill.GetRebuild() != nil && a.State.Backfill.Since >= recovered:
		return false, nil
	}
	_, err = s.Apps.Rebuild(ctx, name, &pb.AppRebuild{Recovered: true}, "")
	return false, err
}
