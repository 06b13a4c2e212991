package timers

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/app/timer"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// pageSize bounds the keys that a round takes from one queue, and the timers that it fires together.
	pageSize = 500
	// maxImportWait keeps a steady series of imports from holding timers forever.
	maxImportWait = time.Hour
)

// queue is one of an app's queues during a round. The shared one has the timers that imports or earlier releases have
// started, and those whose own queue is gone.
type queue struct {
	*pb.TimerCursor
	// keys are those of the round's page, in order.
	keys []string
	// now and through are the journal time and the event time up to which their timers may fire.
	now, through int64
}

// load reads the positions in the queues.
func (r *round) load(ctx context.Context) error {
	p := &pb.TimerProgress{}
	err := r.Grains.Get(ctx, app.TimerProgressGrain(r.name, r.app.State), p)
	r.progress = p
	r.queues = []*queue{{TimerCursor: &pb.TimerCursor{Done: p.Done, Feed: p.Feed}}}
	for _, name := range spec.Names(spec.Timers(r.app.Active.Spec)) {
		if spec.Find(p.Cursors, name) == nil {
			p.Cursors = append(p.Cursors, &pb.TimerCursor{Name: name})
		}
		r.queues = append(r.queues, &queue{TimerCursor: spec.Find(p.Cursors, name)})
	}
	return err
}

func (r *round) shared() *queue { return r.queues[0] }

// queueOf returns the queue in which an input waits.
func (r *round) queueOf(in *pb.TimerInput) *queue {
	return r.queues[max(0, spec.Index(r.queues, in.Queue))]
}

// admits reports whether the round may fire an input of a key.
func (q *queue) admits(key string, in *pb.TimerInput) bool {
	_, taken := slices.BinarySearch(q.keys, key)
	return taken && timer.Due(in) <= q.now && in.Deadline <= q.through
}

// takePage takes the next keys of a queue, as far as the feeds and imports have come.
func (r *round) takePage(ctx context.Context, q *queue, now int64) error {
	q.Feed = ""
	records, _, err := r.readQueue(ctx, q)
	if err != nil || len(records) == 0 {
		return err
	}
	imported, err := r.importsThrough(ctx, q)
	if err != nil {
		return err
	}
	q.now = min(now, imported)
	q.through = now - r.CallDelay.Microseconds()
	slowest, err := r.findThrough(ctx, q)
	if err != nil {
		return err
	}
	for i := range records {
		due := &pb.TimerDue{}
		err := due.UnmarshalVT(records[i].Payload)
		if err != nil {
			return err
		}
		if records[i].Time > q.now {
			break
		}
		if due.Deadline > q.through {
			q.Feed = slowest
			break
		}
		q.keys = append(q.keys, due.Key)
		q.Done = records[i].Seq
	}
	slices.Sort(q.keys)
	q.keys = slices.Compact(q.keys)
	return nil
}

// importsThrough returns the journal time from which timers wait for an import, which may still have the events that
// cancel them. It returns MaxInt64 if none do.
func (r *round) importsThrough(ctx context.Context, q *queue) (int64, error) {
	if q != r.shared() {
		return math.MaxInt64, nil
	}
	notes := &pb.TimerProgress{}
	err := r.Grains.Get(ctx, app.TimerNotesGrain(r.name), notes)
	if err != nil || r.Apps.Now().UnixMicro() >= notes.Imported+r.Grace.Microseconds() {
		return math.MaxInt64, err
	}
	return notes.ImportBegan - maxImportWait.Microseconds(), nil
}

// findThrough returns the feed that lowers the queue's limit, if one does.
func (r *round) findThrough(ctx context.Context, q *queue) (slowest string, _ error) {
	if r.Watermark == nil {
		return "", nil
	}
	watermark, slowest, err := r.Watermark(ctx, r.name, concerning(r.app.Active, q.Name))
	if err != nil || watermark >= q.through {
		return "", err
	}
	q.through = watermark
	return slowest, nil
}

// readQueue returns the next page, and the number of records that wait. It skips expired records, whose keys have
// joined the queue again.
func (r *round) readQueue(ctx context.Context, q *queue) (_ []actors.HistoryRecord, waiting uint64, _ error) {
	get, err := r.Grains.StartGet(ctx, app.TimerQueueGrain(r.name, q.Name))()
	if err != nil {
		return nil, 0, err
	}
	key, last := app.TimerQueueKey(r.name, q.Name), get.Seq
	if q.Done >= last {
		q.Done = last // a restored queue may be shorter
		return nil, 0, nil
	}
	records, err := r.Grains.History(ctx, app.TimerQueueKind, key, q.Done+1, last)
	if entities.IsExpired(err) {
		records, err = r.Grains.History(ctx, app.TimerQueueKind, key, 0, last)
	}
	if entities.IsExpired(err) {
		q.Done = last
		return nil, 0, nil
	}
	return records[:min(len(records), pageSize)], last - q.Done, err
}
