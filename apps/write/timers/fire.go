package timers

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/timer"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// dueTimer is an input that may fire, with the key of its grain and the name of its timer.
type dueTimer struct {
	*pb.TimerInput
	key, name string
	// parent is the event that has started it, or nil if that is gone. index is its position in its shard's journal.
	parent *eventlog.Event
	index  uint64
}

// byDeadlineAndStart fires the timers of one deadline in the order in which they were started.
func byDeadlineAndStart(a, b dueTimer) int {
	return cmp.Or(cmp.Compare(a.Deadline, b.Deadline), cmp.Compare(a.Record.Arrived, b.Record.Arrived),
		cmp.Compare(a.index, b.index))
}

// firing is the work on the keys that a round has taken from the queues.
type firing struct {
	*round
	keys []string
	// ended has, by key, the signals for the inputs that no new event ends.
	ended map[string][]*pb.TimerSignal
}

// fireKeys fires the first timers of a chain before it reads the later ones, which their events may restart.
func (r *round) fireKeys(ctx context.Context) error {
	f := &firing{round: r, ended: map[string][]*pb.TimerSignal{}}
	for _, q := range r.queues {
		f.keys = append(f.keys, q.keys...)
	}
	slices.Sort(f.keys)
	f.keys = slices.Compact(f.keys)
	deepest := 1
	for _, t := range r.app.Active.Timers {
		deepest = max(deepest, f.depth(t.Name))
	}
	for depth := 1; depth <= deepest; depth++ {
		due, err := f.readDue(ctx, depth)
		if err != nil {
			return err
		}
		for page := range slices.Chunk(due, pageSize) {
			err := f.fire(ctx, page)
			if err != nil {
				return err
			}
		}
	}
	err := r.Barrier.AwaitAll(ctx) // a key would join the queue again until it knows of its events
	for _, q := range r.queues {
		if err != nil {
			break
		}
		err = f.commit(ctx, q.keys, func(i int) proto.Message {
			return &pb.TimersChecked{Ended: f.ended[q.keys[i]], Queue: q.Name}
		})
	}
	return err
}

// depth takes a removed timer for the first of a chain.
func (f *firing) depth(name string) int { return max(1, spec.TimerDepth(f.app.Active.Spec, name)) }

// readDue returns timers by deadline, once all stored events have reached them.
func (f *firing) readDue(ctx context.Context, depth int) (due []dueTimer, _ error) {
	err := f.Barrier.AwaitProvisional(ctx, f.name, f.Grains.AllShards(), func(string, *pb.Event) bool { return true })
	if err == nil {
		err = f.Barrier.AwaitAll(ctx)
	}
	if err != nil {
		return nil, err
	}
	states, err := entities.States[pb.Timers](ctx, f.Grains, app.TimerKind, f.keys)
	for i, state := range states {
		for name, in := range timer.Pending(state) {
			d := dueTimer{TimerInput: in, key: f.keys[i], name: name}
			switch {
			case f.depth(name) != depth || !f.queueOf(in).admits(d.key, in):
			case in.Queue != "" && in.Queue != f.app.Active.QueueOf(name):
				f.requeue(d)
			case timer.WasCancelled(state, name, in, spec.Find(f.app.Active.Timers, name).GetRestored()):
				f.end(d)
			default:
				due = append(due, d)
			}
		}
	}
	slices.SortStableFunc(due, byDeadlineAndStart)
	return due, err
}

func (f *firing) fire(ctx context.Context, due []dueTimer) error {
	err := f.readParents(ctx, due)
	if err != nil {
		return err
	}
	slices.SortStableFunc(due, byDeadlineAndStart)
	var fired, moved []dueTimer
	var events []ordered.Event
	var newKeys []string
	for _, d := range due {
		if d.parent == nil {
			f.drop(d, "the event that started it was erased or has expired")
			continue
		}
		stored := d.parent.Read(f.app.App)
		switch json, key := stored.TimerEvent(d.name, d.Deadline); key {
		case d.key:
			fired = append(fired, d)
			events = append(events, f.event(d, json, stored.IsImported()))
		case "": // an edit has removed the timer, or narrowed its condition
			f.end(d)
		default: // an edit has changed its key, where later events may have cancelled it
			f.end(d)
			moved = append(moved, d)
			newKeys = append(newKeys, key)
		}
	}
	err = f.commit(ctx, newKeys, func(i int) proto.Message {
		return &pb.TimerSignal{Name: moved[i].name, Input: moved[i].TimerInput}
	})
	if err != nil || len(events) == 0 {
		return err
	}
	return f.deliver(ctx, fired, events)
}

// readParents sets the parent of each timer.
func (f *firing) readParents(ctx context.Context, due []dueTimer) error {
	ids := make([]entities.RecordID, len(due))
	for i, d := range due {
		ids[i] = entities.RecordID{Owner: d.Record.Owner, Seq: d.Record.Seq}
	}
	records, err := entities.Records(ctx, f.Grains, ids)
	for i, record := range records {
		if record == nil {
			continue
		}
		e, err := eventlog.DecodeRecord(record)
		if err != nil {
			return err
		}
		if e != nil && e.Arrived == due[i].Record.Arrived { // an erased owner uses its seqs again
			due[i].parent, due[i].index = e, record.Index
		}
	}
	return err
}

// event returns that of a timer. Its message id depends on nothing that a restore changes: one deadline of a key fires
// only once, but the input's id has the arrival of its parent, which may itself fire again.
func (f *firing) event(d dueTimer, json string, imported bool) ordered.Event {
	setCause := func(e *actors.Event) {
		cause := &pb.TimerCause{Key: d.key, Id: d.Id, Imported: imported,
			MessageId: max(1, xxhash.Sum64(fmt.Append(nil, d.key, " ", d.name, " ", d.Deadline, " ", json)))}
		if e.Key == d.Record.Owner {
			cause.Parent = &pb.RecordRef{Seq: d.Record.Seq, Arrived: d.Record.Arrived}
		}
		e.Message.(*pb.Event).Cause = cause
	}
	return ordered.Event{Type: d.name, JSON: json, FallbackID: fmt.Sprintf("%016x", d.Id), Time: d.Deadline,
		Complete: setCause}
}

// deliver commits the events as bulk work, which yields to calls.
func (f *firing) deliver(ctx context.Context, due []dueTimer, events []ordered.Event) error {
	results, err := f.Ingest.DeliverInOrder(ctx, f.name, events)
	for i, result := range results {
		switch {
		case result.Outcome == actors.Rejected, result.Outcome == actors.DeadLettered:
			f.drop(due[i], result.Reason)
		case result.Outcome == actors.Conflict, result.Duplicate:
			f.end(due[i])
		case result.Outcome != actors.Folded:
			return answer.Outcome(result.Outcome, result.Reason)
		}
	}
	return err
}

func (f *firing) end(d dueTimer) {
	f.ended[d.key] = append(f.ended[d.key], &pb.TimerSignal{Name: d.name, Fired: d.Id})
}

// requeue moves a timer to the queue that an edit has given it, which may wait for other feeds.
func (f *firing) requeue(d dueTimer) {
	in := &pb.TimerInput{Id: d.Id, Queue: f.app.Active.QueueOf(d.name)}
	f.ended[d.key] = append(f.ended[d.key], &pb.TimerSignal{Name: d.name, Input: in})
}

func (f *firing) drop(d dueTimer, reason string) {
	f.end(d)
	f.progress.Dropped++
	f.progress.DropReason = d.name + ": " + reason
}

// commit journals a message in the timer grain of each key.
func (f *firing) commit(ctx context.Context, keys []string, message func(i int) proto.Message) (err error) {
	events := make([]actors.Event, len(keys))
	for i := 0; err == nil && i < len(keys); i++ {
		events[i], err = f.Grains.Event(app.TimerGrain(keys[i]), message(i))
	}
	if err == nil && len(events) > 0 {
		_, err = f.Grains.CommitAll(ctx, events)
	}
	return err
}
