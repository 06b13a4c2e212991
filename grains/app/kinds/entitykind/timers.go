package entitykind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func signalTimers(t *grains.Turn, signals []*pb.TimerSignal) {
	for _, signal := range signals {
		t.Send(app.TimerGrain(signal.Key), signal)
	}
}

// confirmTimer ends a timer in the turn that stores its event, so that no backup has only the ending.
func confirmTimer(t *grains.Turn, e *pb.Event) {
	if e.Cause != nil && e.Mark == nil {
		t.Send(app.TimerGrain(e.Cause.Key), &pb.TimerSignal{Name: e.Type, Fired: e.Cause.Id})
	}
}
