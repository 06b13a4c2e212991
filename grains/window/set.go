package window

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	windowv1 "github.com/granary-dev/granary/proto/granary/window/v1"
)

// These limits bound the open windows. All of them can close in one turn, which may have [grains.MaxEffects] effects.
const (
	maxSteps      = 180 // in size + Lateness
	maxStepsAhead = 60  // of the journal time
	maxAhead      = 5 * time.Minute
)

// Window is a message of the kind that holds one window's aggregate. Beside its own fields it has
//
//	int64 start_micros; // inclusive, in Unix microseconds
//	int64 end_micros;   // exclusive
type Window interface {
	proto.Message
	GetStartMicros() int64
	GetEndMicros() int64
}

// Set is the event-time windows of one grain. It points into the grain's state, so build it in each turn.
//
// The watermark is the newest event time, capped at the journal time, minus Lateness. A window closes when the
// watermark reaches its end. Windows without events are never created.
type Set[W Window] struct {
	// Shape is [Tumbling], [Sliding] or [Session]. Call [Set.Flush] before changing it.
	Shape Shape
	// Lateness is how far an event may lag the newest one and still reach all its windows.
	Lateness time.Duration
	// Idle is the journal time without events after which windows close as if event time had kept running. With 0,
	// only events close windows.
	Idle time.Duration
	// Reminder is an event of the kind whose handler calls [Set.CloseIdle]. Idle requires it.
	Reminder proto.Message
	// LateStream is the stream of the kind that receives a granary.window.v1.Late for each late event.
	LateStream string

	// Open points to the state's open windows, oldest first.
	Open *[]W
	// Clock points to a repeated int64 field of the state that only the Set uses.
	Clock *[]int64
	// Late points to the state's count of late events.
	Late *uint64

	// Close is called once for each window, oldest first. It may keep the window.
	Close func(t *grains.Turn, w W)
	// Merge adds the aggregate of a session to the one before it, when an event joins them. Session requires it.
	Merge func(into, from W)
}

// Indexes of Set.Clock, which is stored in states. Times are in Unix microseconds.
const (
	clockWatermark = iota
	clockNewest    // event time
	clockArrival   // journal time of the last event that reached a window
	clockDue       // of the pending reminder
	clockReminder  // its id, or 0
	clockLen
)

// Add closes the windows that the turn's event time completes, and returns the open windows that contain that time for
// the handler to update. A late event is counted and published, and gets those of its sliding windows that are still
// open. An event more than 5 minutes or 60 steps ahead of the journal time is rejected, so return Add's error.
// With [grains.Kind.ValidatesFirst], call it before changing the state.
func (s Set[W]) Add(t *grains.Turn, event proto.Message) (windows []W, err error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	at, now := t.EventTime().UnixMicro(), t.Now().UnixMicro()
	if limit := min(maxAhead.Microseconds(), maxStepsAhead*s.Shape.step); at-now > limit {
		return nil, grains.Rejectf("event time %s is more than %v in the future: check the clock and time zone",
			t.EventTime().Format(time.RFC3339), time.Duration(limit)*time.Microsecond)
	}
	if len(*s.Clock) == 0 {
		*s.Clock = []int64{clockWatermark: math.MinInt64, clockNewest: math.MinInt64, clockLen - 1: 0}
	}
	clock := *s.Clock
	s.advance(t, min(at, now))

	var late bool
	if s.Shape.session {
		windows, late = s.assignSession(at, clock[clockWatermark])
	} else {
		windows, late = s.assignAligned(at, clock[clockWatermark])
	}
	if len(windows) > 0 {
		clock[clockNewest], clock[clockArrival] = max(clock[clockNewest], min(at, now)), now
	}
	s.schedule(t)
	if late {
		err = s.reportLate(t, event)
	}
	return windows, err
}

// CloseIdle handles the Reminder. It does nothing before the reminder is due, because clients can publish it too.
func (s Set[W]) CloseIdle(t *grains.Turn) {
	clock, now := *s.Clock, t.Now().UnixMicro()
	if len(clock) == 0 || clock[clockReminder] == 0 || now < clock[clockDue] {
		return
	}
	clock[clockReminder] = 0
	idle, lateness := now-clock[clockArrival], s.Lateness.Microseconds()
	if n := s.firstEndingAfter(clock[clockNewest] + idle - lateness); n > 0 && idle >= s.Idle.Microseconds() {
		// Going beyond the last window that closes would make the whole backlog of an outage late.
		s.advance(t, (*s.Open)[n-1].GetEndMicros()+lateness)
	}
	s.schedule(t)
}

// Flush closes all open windows and resets the watermark.
func (s Set[W]) Flush(t *grains.Turn) {
	if len(*s.Clock) > 0 {
		s.advance(t, math.MaxInt64)
		s.cancel(t)
		*s.Clock = nil
	}
}

// Validate checks the settings. [Set.Add] calls it, so a kind needs it only to reject settings that come in an event.
func (s Set[W]) Validate() error {
	switch {
	case s.Open == nil || s.Clock == nil || s.Late == nil || s.Close == nil || s.LateStream == "":
		return errors.New("window: Open, Clock, Late, Close and LateStream are required")
	case s.Shape.step <= 0 || s.Shape.size < s.Shape.step:
		return errors.New("window: size and step must be positive, and step at most size")
	case min(s.Lateness, s.Idle) < 0:
		return errors.New("window: Lateness and Idle must not be negative")
	case s.Shape.session && s.Merge == nil:
		return errors.New("window: Session requires Merge")
	case s.Idle > 0 && s.Reminder == nil:
		return errors.New("window: Idle requires Reminder")
	}
	if n := (s.Shape.size + s.Lateness.Microseconds()) / s.Shape.step; n > maxSteps {
		return fmt.Errorf("window: size plus Lateness is %d steps; at most %d are allowed", n, maxSteps)
	}
	return nil
}

func (s Set[W]) advance(t *grains.Turn, eventTime int64) {
	watermark := &(*s.Clock)[clockWatermark]
	*watermark = max(*watermark, eventTime-s.Lateness.Microseconds())
	n := s.firstEndingAfter(*watermark)
	for _, w := range (*s.Open)[:n] {
		s.Close(t, w)
	}
	*s.Open = slices.Delete(*s.Open, 0, n)
}

// schedule keeps one reminder pending for the oldest open window.
func (s Set[W]) schedule(t *grains.Turn) {
	if s.Idle == 0 || len(*s.Open) == 0 {
		return
	}
	clock := *s.Clock
	remaining := (*s.Open)[0].GetEndMicros() + s.Lateness.Microseconds() - clock[clockNewest]
	due := clock[clockArrival] + max(remaining, s.Idle.Microseconds())
	// An early reminder reschedules itself, and the tolerance keeps jitter from replacing it at every event.
	if clock[clockReminder] != 0 && clock[clockDue] <= due+time.Second.Microseconds() {
		return
	}
	s.cancel(t)
	clock[clockDue], clock[clockReminder] = due, int64(t.At(time.UnixMicro(due), s.Reminder))
}

func (s Set[W]) cancel(t *grains.Turn) {
	if id := (*s.Clock)[clockReminder]; id != 0 {
		t.Cancel(uint64(id))
	}
}

func (s Set[W]) reportLate(t *grains.Turn, event proto.Message) error {
	late := &windowv1.Late{
		Event:     &anypb.Any{},
		EventTime: timestamppb.New(t.EventTime()),
		Watermark: timestamppb.New(time.UnixMicro((*s.Clock)[clockWatermark])),
	}
	if err := anypb.MarshalFrom(late.Event, event, proto.MarshalOptions{Deterministic: true}); err != nil {
		return fmt.Errorf("window: encoding a late event: %w", err)
	}
	*s.Late++
	t.Publish(s.LateStream, late)
	return nil
}
