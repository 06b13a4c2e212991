package timers

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/timer"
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
	// last is the seq of its last record.
	last uint64
	// keys are those of the round's page, in order.
	keys []string
	// now and through are the journal time and the event time up to which their timers may fire.
	now, through int64
}

// load reads the queues' positions and lengths, the notes and the outages. A busy shard makes each read slow, so all
// start at once.
func (r *round) load(ctx context.Context) error {
	names := append([]string{""}, spec.Names(spec.Timers(r.app.Active.Spec))...)
	var lengths []func() (*actors.Get, error)
	for _, name := range names {
		lengths = append(lengths, r.Grains.StartGet(ctx, app.TimerQueueGrain(r.name, name)))
	}
	states, err := r.readStates(ctx, app.TimerProgressGrain(r.name, r.app.State), app.TimerNotesGrain(r.name),
		app.TimerOutagesGrain(r.name, r.app.State))
	if err != nil {
		return err
	}
	r.progress, r.notes, r.outages = states[0], states[1], states[2]
	for i, name := range names {
		get, err := lengths[i]()
		if err != nil {
			return err
		}
		r.queues = append(r.queues, &queue{TimerCursor: r.cursor(name), last: get.Seq})
	}
	return nil
}

func (r *round) readStates(ctx context.Context, grains ...string) ([]*pb.TimerProgress, error) {
	keys := make([]string, len(grains))
	for i, grain := range grains {
		keys[i] = strings.TrimPrefix(grain, app.TimerQueueKind+"/")
	}
	return entities.States[pb.TimerProgress](ctx, r.Grains, app.TimerQueueKind, keys)
}

// cursor returns the position in a queue. That of the shared one is a copy.
func (r *round) cursor(name string) *pb.TimerCursor {
	p := r.progress
	if name == "" {
		return &pb.TimerCursor{Done: p.Done, Feed: p.Feed}
	}
	if spec.Find(p.Cursors, name) == nil {
		p.Cursors = append(p.Cursors, &pb.TimerCursor{Name: name})
	}
	return spec.Find(p.Cursors, name)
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
	records, err := r.readRecords(ctx, q, pageSize)
	if err != nil || len(records) == 0 {
		return err
	}
	q.now = min(now, r.importsThrough(q))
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
func (r *round) importsThrough(q *queue) int64 {
	if q != r.shared() || r.Apps.Now().UnixMicro() >= r.notes.Imported+r.Grace.Microseconds() {
		return math.MaxInt64
	}
	return r.notes.ImportBegan - maxImportWait.Microseconds()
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

// readQueue returns the first waiting record, if any, and the number of those that wait.
func (r *round) readQueue(ctx context.Context, q *queue) (_ []actors.HistoryRecord, waiting uint64, _ error) {
	records, err := r.readRecords(ctx, q, 1)
	return records, q.last - q.Done, err
}

// readRecords skips expired records. Their keys have joined the queue again.
func (r *round) readRecords(ctx context.Context, q *queue, limit int) ([]actors.HistoryRecord, error) {
	if q.Done >= q.last {
		q.Done = q.last // a restored queue may be shorter
		return nil, nil
	}
	key := app.TimerQueueKey(r.name, q.Name)
	records, err := r.Grains.History(ctx, app.TimerQueueKind, key, q.Done+1, min(q.last, q.Done+uint64(limit)))
	if entities.IsExpired(err) {
		records, err = r.Grains.History(ctx, app.TimerQueueKind, key, 0, q.last)
	}
	if entities.IsExpired(err) {
		q.Done = q.last
		return nil, nil
	}
	return records[:min(len(records), limit)], err
}
