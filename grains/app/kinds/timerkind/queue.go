package timerkind

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Queue has the due timers of an app. A queue is the history of a grain, so it stays on disk. Further grains have the
// state of the app's timer worker.
var Queue = grains.Kind[*pb.TimerProgress]{
	Name: app.TimerQueueKind, Version: 2, Doc: "The due timers of an app, or how far they have fired.",
	Handlers: timerQueueHandlers,
	Earlier:  []grains.Logic[*pb.TimerProgress]{{Version: 1, Handlers: timerQueueHandlers}},
}

var timerQueueHandlers = grains.Handlers[*pb.TimerProgress]{
	grains.On(queueTimer), grains.On(noteTimerProgress), grains.On(addTimerNote),
}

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
