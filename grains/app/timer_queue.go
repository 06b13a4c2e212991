package app

import (
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A queue is the history of a grain, so it stays on disk. Further grains have the state of the app's timer worker.
var timerQueues = grains.Kind[*pb.TimerProgress]{
	Name: TimerQueueKind, Version: 2, Doc: "The due timers of an app, or how far they have fired.",
	Handlers: timerQueueHandlers,
	Earlier:  []grains.Logic[*pb.TimerProgress]{{Version: 1, Handlers: timerQueueHandlers}},
}

var timerQueueHandlers = grains.Handlers[*pb.TimerProgress]{
	grains.On(queueTimer), grains.On(noteTimerProgress), grains.On(addTimerNote),
}

// TimerQueueKey returns the key of the grain whose history has the due timers of a queue. The shared one has no name.
func TimerQueueKey(app, queue string) string {
	if queue == "" {
		return app
	}
	return app + "/" + queue
}

// TimerQueueGrain returns the grain with a [TimerQueueKey].
func TimerQueueGrain(app, queue string) string {
	return TimerQueueKind + "/" + TimerQueueKey(app, queue)
}

// TimerProgressGrain returns the grain with the positions in an app's queues. A deleted app of that name had another.
func TimerProgressGrain(name string, s *pb.App) string {
	return TimerQueueGrain(name, strconv.FormatUint(uint64(s.Deletions), 10))
}

// TimerOutagesGrain returns the grain with the heartbeat of an app's timers.
func TimerOutagesGrain(name string, s *pb.App) string {
	return TimerProgressGrain(name, s) + "/outages"
}

// TimerNotesGrain returns the grain that sums an app's [pb.TimerNote] events. No timer can have its name.
func TimerNotesGrain(app string) string { return TimerQueueGrain(app, "-notes") }

func queueTimer(*grains.Turn, *pb.TimerProgress, *pb.TimerDue) error { return nil }

func noteTimerProgress(_ *grains.Turn, s, e *pb.TimerProgress) error {
	s.Reset()
	proto.Merge(s, e)
	return nil
}

func addTimerNote(t *grains.Turn, s *pb.TimerProgress, e *pb.TimerNote) error {
	now := t.Now().UnixMicro()
	if e.Unstarted > 0 {
		s.Unstarted += e.Unstarted
		s.UnstartedReason, s.UnstartedAt = e.UnstartedReason, now
	}
	if e.ImportId == "" {
		return nil
	}
	if e.ImportId != s.ImportId {
		s.ImportId, s.ImportBegan = e.ImportId, now
	}
	s.Imported = now
	return nil
}
