package app

import (
	"math"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/timer"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// requeueAfter repeats a TimerDue, whose record may have expired or been skipped after a restore.
const requeueAfter = time.Hour

// A key's timers share one reminder. When one is due, the grain joins its app's queue, and package timers fires it.
var timers = grains.Kind[*pb.Timers]{
	Name: TimerKind, Version: 1, RarelyUsed: true, Doc: "The timers of one key of an app.",
	Handlers: grains.Handlers[*pb.Timers]{grains.On(signalTimer), grains.On(wakeTimers), grains.On(timersChecked)},
}

// The queue is the history of a grain, so it stays on disk. A second grain has the worker's progress.
var timerQueues = grains.Kind[*pb.TimerProgress]{
	Name: TimerQueueKind, Version: 1, Doc: "The due timers of an app, or how far they have fired.",
	Handlers: grains.Handlers[*pb.TimerProgress]{grains.On(queueTimer), grains.On(noteTimerProgress)},
}

// TimerGrain returns the grain with a key of [TimerKind].
func TimerGrain(key string) string { return TimerKind + "/" + key }

// TimerQueueGrain returns the grain whose history has the due timers of an app.
func TimerQueueGrain(app string) string { return TimerQueueKind + "/" + app }

// TimerProgressGrain returns the grain of an app's timer worker. A deleted app of the same name had another.
func TimerProgressGrain(name string, s *pb.App) string {
	return TimerQueueGrain(name) + "/" + strconv.FormatUint(uint64(s.Deletions), 10)
}

func queueTimer(*grains.Turn, *pb.TimerProgress, *pb.TimerDue) error { return nil }

func noteTimerProgress(_ *grains.Turn, s, e *pb.TimerProgress) error {
	s.Reset()
	proto.Merge(s, e)
	return nil
}

func signalTimer(t *grains.Turn, s *pb.Timers, e *pb.TimerSignal) error {
	timer.Settle(s, t.Now().UnixMicro())
	timer.Apply(s, e)
	scheduleTimers(t, s)
	return nil
}

func wakeTimers(t *grains.Turn, s *pb.Timers, _ *pb.TimerWake) error {
	s.Reminder = 0
	scheduleTimers(t, s)
	return nil
}

func timersChecked(t *grains.Turn, s *pb.Timers, e *pb.TimersChecked) error {
	for _, signal := range e.Ended {
		timer.Apply(s, signal)
	}
	s.Queued = 0
	scheduleTimers(t, s)
	return nil
}

// scheduleTimers ends each turn. It joins the queue if a timer is due, and deletes a grain that is no longer needed.
func scheduleTimers(t *grains.Turn, s *pb.Timers) {
	now := t.Now().UnixMicro()
	timer.Settle(s, now)
	due, deadline := int64(math.MaxInt64), int64(0)
	for _, in := range timer.Pending(s) {
		if timer.Due(in) < due {
			due, deadline = timer.Due(in), in.Deadline
		}
	}
	switch settled, forgotten := timer.Horizons(s); {
	case due <= now:
		joinQueue(t, s, deadline)
	case settled != 0:
		wakeBy(t, s, min(due, settled))
	case forgotten > now:
		wakeBy(t, s, forgotten)
	default:
		t.Delete()
	}
}

func joinQueue(t *grains.Turn, s *pb.Timers, deadline int64) {
	now := t.Now().UnixMicro()
	if now >= s.Queued+requeueAfter.Microseconds() {
		s.Queued = now
		t.Send(TimerQueueGrain(appRef(t.Key()).Key), &pb.TimerDue{Key: t.Key(), Deadline: deadline})
	}
	wakeBy(t, s, s.Queued+requeueAfter.Microseconds())
}

// wakeBy keeps an earlier reminder, so most restarts of a timer write none.
func wakeBy(t *grains.Turn, s *pb.Timers, at int64) {
	if s.Reminder != 0 && s.Wake <= at {
		return
	}
	if s.Reminder != 0 {
		t.Cancel(s.Reminder)
	}
	s.Wake = at
	s.Reminder = t.At(time.UnixMicro(at), &pb.TimerWake{})
}

func signalTimers(t *grains.Turn, signals []*pb.TimerSignal) {
	for _, signal := range signals {
		t.Send(TimerGrain(signal.Key), signal)
	}
}

// confirmTimer ends a timer in the turn that stores its event, so that no backup has only the ending.
func confirmTimer(t *grains.Turn, e *pb.Event) {
	if e.Cause != nil && e.Mark == nil {
		t.Send(TimerGrain(e.Cause.Key), &pb.TimerSignal{Name: e.Type, Fired: e.Cause.Id})
	}
}
