package api

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
)

// MaxWait is the longest that a request may ask to wait for a reply or for messages.
const MaxWait = 5 * time.Minute

// responseGrace is how long after its wait a call over HTTP/1.1 may take to respond.
const responseGrace = 4 * time.Second

// Lifecycle ties goroutines and long calls to the gateway's shutdown.
type Lifecycle struct {
	// WaitGroup counts the goroutines that the shutdown waits for.
	sync.WaitGroup
	// Stopping is closed when the shutdown begins.
	Stopping chan struct{}
}

// UntilStopping returns a context that also ends when the shutdown begins, with [routing.ErrStopping].
func (l *Lifecycle) UntilStopping(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-l.Stopping:
			cancel(routing.ErrStopping)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// Run calls f on a goroutine, with a context that ends when the shutdown begins.
func (l *Lifecycle) Run(f func(context.Context)) {
	l.Go(func() {
		ctx, cancel := l.UntilStopping(context.Background())
		defer cancel()
		f(ctx)
	})
}

type responseKey struct{}

// WithResponse lets [AllowTime] reach the connection of a call over HTTP/1.1.
func WithResponse(ctx context.Context, w http.ResponseWriter) context.Context {
	return context.WithValue(ctx, responseKey{}, w)
}

// AllowTime gives a call over HTTP/1.1, whose request was read, as long as it wants to wait.
func AllowTime(ctx context.Context, wait time.Duration) {
	if w, ok := ctx.Value(responseKey{}).(http.ResponseWriter); ok {
		c, end := http.NewResponseController(w), time.Now().Add(wait+responseGrace)
		_ = c.SetReadDeadline(end) // net/http looks for the end of the connection meanwhile
		_ = c.SetWriteDeadline(end)
	}
}
