// Package timerkind has the kinds that keep the timers of each key, and the queues of those that are due. Package timer
// has the rules by which events start and end timers.
package timerkind

import (
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/timer"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Kind has the timers of one key. A key's timers share one reminder. When one is due, the grain joins that timer's
// queue, and package timers fires it. Version 2 also reports the events that come too late to start a timer.
var Kind = grains.Kind[*pb.Timers]{
	Name: app.TimerKind, Version: 2, RarelyUsed: true, Doc: "The timers of one key of an app.",
	Handlers: timerHandlers(signalTimer),
	Earlier:  []grains.Logic[*pb.Timers]{{Version: 1, Handlers: timerHandlers(applyTimerSignal)}},
}

func timerHandlers(signal func(*grains.Turn, *pb.Timers, *pb.TimerSignal) error) grains.Handlers[*pb.Timers] {
	return grains.Handlers[*pb.Timers]{grains.On(signal), grains.On(wakeTimers), grains.On(timersChecked)}
}

func signalTimer(t *grains.Turn, s *pb.Timers, e *pb.TimerSignal) error {
	if timer.IsTooLate(s, e) {
		note := &pb.TimerNote{Unstarted: 1, UnstartedReason: e.Name + ": too many later events of its key came first"}
		t.Send(app.TimerNotesGrain(app.RegistryRef(t.Key()).Key), note)
	}
	return applyTimerSignal(t, s, e)
}

func applyTimerSignal(t *grains.Turn, s *pb.Timers, e *pb.TimerSignal) error {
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
	if e.Queue == "" {
		s.Queued = 0
	}
	s.QueuedIn = slices.DeleteFunc(s.QueuedIn, func(q *pb.TimerQueued) bool { return q.Queue == e.Queue })
	scheduleTimers(t, s)
	return nil
}

// scheduleTimers ends each turn. It joins the queues of the due timers, and deletes a grain that is no longer needed.
func scheduleTimers(t *grains.Turn, s *pb.Timers) {
	now := t.Now().UnixMicro()
	timer.Settle(s, now)
	next := int64(math.MaxInt64)
	for _, in := range timer.FirstOfEachQueue(s) {
		wake := timer.Due(in)
		if wake <= now {
			wake = joinQueue(t, s, in)
		}
		next = min(next, wake)
	}
	switch settled, forgotten := timer.Horizons(s); {
	case next != math.MaxInt64:
		wakeBy(t, s, next)
	case settled != 0:
		wakeBy(t, s, settled)
	case forgotten > now:
		wakeBy(t, s, forgotten)
	default:
		t.Delete()
	}
}

// joinQueue returns when to join again. A repetition also goes to the shared queue, because no worker reads the queue
// of a removed timer.
func joinQueue(t *grains.Turn, s *pb.Timers, in *pb.TimerInput) (again int64) {
	now, queued := t.Now().UnixMicro(), queuedAt(s, in.Queue)
	if now >= *queued+timer.RequeueAfter.Microseconds() {
		name, due := app.RegistryRef(t.Key()).Key, &pb.TimerDue{Key: t.Key(), Deadline: in.Deadline}
		t.Send(app.TimerQueueGrain(name, in.Queue), due)
		if in.Queue != "" && *queued != 0 {
			t.Send(app.TimerQueueGrain(name, ""), due)
		}
		*queued = now
	}
	return *queued + timer.RequeueAfter.Microseconds()
}

// queuedAt returns the field that says when the grain joined a queue.
func queuedAt(s *pb.Timers, queue string) *int64 {
	if queue == "" {
		return &s.Queued
	}
	for _, q := range s.QueuedIn {
		if q.Queue == queue {
			return &q.Time
		}
	}
	q := &pb.TimerQueued{Queue: queue}
	s.QueuedIn = append(s.QueuedIn, q)
	return &q.Time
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
