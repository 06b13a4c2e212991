package rerun

import (
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
)

// DefaultTurnLimit is how long a handler may run before it counts as hanging.
const DefaultTurnLimit = 10 * time.Second

// Watch runs turns where another goroutine can notice that one hangs.
type Watch struct {
	// Runner belongs to the goroutine that calls [Watch.Run].
	Runner grains.Runner

	mu    sync.Mutex
	event *grains.EventType // nil between turns
	grain grains.Ref
	seq   uint64
	ticks int // counted instead of time, which also passes while the process is suspended
}

// Run runs one turn and records it for [Watch.Check].
func (w *Watch) Run(e *grains.EventType, in grains.Input, state, event proto.Message) grains.Outcome {
	w.mu.Lock()
	w.event, w.grain, w.seq, w.ticks = e, in.Grain, in.Seq, 0
	w.mu.Unlock()
	out := w.Runner.Run(e, in, state, event)
	w.mu.Lock()
	w.event = nil
	w.mu.Unlock()
	return out
}

// Check must be called once per tick. It returns a [HangError] if the current turn has reached the limit.
func (w *Watch) Check(tick, limit time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ticks++; w.event == nil || time.Duration(w.ticks-1)*tick < limit {
		return nil
	}
	return &HangError{w.grain, w.seq, w.event.Name, limit}
}

// HangError reports a handler that did not return. Its goroutine is abandoned.
type HangError struct {
	Grain grains.Ref
	Seq   uint64
	Event string
	Limit time.Duration
}

func (e *HangError) Error() string {
	return fmt.Sprintf("%v, seq %d: the handler of %s did not return within %v", e.Grain, e.Seq, e.Event, e.Limit)
}
