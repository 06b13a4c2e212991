package replay

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
)

// watch runs turns where another goroutine can notice that one hangs.
type watch struct {
	runner grains.Runner

	mu    sync.Mutex
	event *grains.EventType // nil between turns
	grain grains.Ref
	seq   uint64
	ticks int // counted instead of time, which also passes while the process is suspended
}

func (w *watch) run(e *grains.EventType, in grains.Input, state, event proto.Message) grains.Outcome {
	w.mu.Lock()
	w.event, w.grain, w.seq, w.ticks = e, in.Grain, in.Seq, 0
	w.mu.Unlock()
	out := w.runner.Run(e, in, state, event)
	w.mu.Lock()
	w.event = nil
	w.mu.Unlock()
	return out
}

// check must be called once per tick.
func (w *watch) check(limit time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ticks++; w.event == nil || time.Duration(w.ticks-1)*tick < limit {
		return nil
	}
	return &HangError{w.grain, w.seq, w.event.Name, limit}
}
