package timers

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/kinds/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// pageSize bounds the keys of a round, and the timers that it fires together.
const pageSize = 500

// lastQueued returns the seq of the queue's last record.
func (s *Service) lastQueued(ctx context.Context, name string) (uint64, error) {
	get, err := s.Grains.StartGet(ctx, app.TimerQueueGrain(name))()
	if err != nil {
		return 0, err
	}
	return get.Seq, nil
}

// handlePage fires the timers of the next keys in the queue, as far as the feeds have come.
func (r *round) handlePage(ctx context.Context) error {
	records, err := r.readQueue(ctx)
	if err != nil || len(records) == 0 {
		return err
	}
	slowest, err := r.findThrough(ctx)
	if err != nil {
		return err
	}
	var keys []string
	for i := range records {
		due := &pb.TimerDue{}
		err := due.UnmarshalVT(records[i].Payload)
		if err != nil {
			return err
		}
		if records[i].Time > r.now {
			break
		}
		if due.Deadline > r.through {
			r.progress.Feed = slowest
			break
		}
		keys = append(keys, due.Key)
		r.progress.Done = records[i].Seq
	}
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	return r.fireKeys(ctx, slices.Compact(keys))
}

// findThrough returns the feed that sets the limit, if one does.
func (r *round) findThrough(ctx context.Context) (slowest string, _ error) {
	r.through = r.now - r.CallDelay.Microseconds()
	if r.Watermark == nil {
		return "", nil
	}
	watermark, slowest, err := r.Watermark(ctx, r.name, concerning(r.app.Active, ""))
	if err != nil || watermark >= r.through {
		return "", err
	}
	r.through = watermark
	return slowest, nil
}

// readQueue skips expired records. Their keys have joined the queue again.
func (r *round) readQueue(ctx context.Context) ([]actors.HistoryRecord, error) {
	last, err := r.lastQueued(ctx, r.name)
	if err != nil || r.progress.Done >= last {
		r.progress.Done = last // a restored queue may be shorter
		return nil, err
	}
	records, err := r.Grains.History(ctx, app.TimerQueueKind, r.name, r.progress.Done+1, last)
	if entities.IsExpired(err) {
		records, err = r.Grains.History(ctx, app.TimerQueueKind, r.name, 0, last)
	}
	if entities.IsExpired(err) {
		r.progress.Done = last
		return nil, nil
	}
	return records[:min(len(records), pageSize)], err
}
