package engine

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/base/retry"
	"github.com/granary-dev/granary/internal/cluster/tasks"
)

var xDelay, _ = time.ParseDuration(os.Getenv("X_DELAY"))

type exchange struct {
	mu    sync.Mutex
	wake  tasks.Signal
	sends []*actors.Inbound
	acks  []*actors.Ack
}

func (e *Engine) runExchange(ctx context.Context) {
	x := &e.exchange
	for xDelay > 0 && retry.Sleep(ctx, xDelay) {
		x.mu.Lock()
		s, a := x.sends, x.acks
		x.sends, x.acks = nil, nil
		x.mu.Unlock()
		for _, m := range a {
			e.Ack(m)
		}
		for _, m := range s {
			e.Send(m)
		}
	}
}
