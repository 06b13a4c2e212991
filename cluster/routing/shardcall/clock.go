package shardcall

import (
	"context"
	"time"
)

// Clock is real or simulated time.
type Clock interface {
	Now() time.Time
	// Wait receives from c, which may be nil. It returns false if ctx ends or the timeout passes first.
	Wait(ctx context.Context, c <-chan struct{}, timeout time.Duration) bool
}

// SystemClock is real time.
type SystemClock struct{}

// Now implements [Clock].
func (SystemClock) Now() time.Time { return time.Now() }

// Wait implements [Clock].
func (SystemClock) Wait(ctx context.Context, c <-chan struct{}, timeout time.Duration) bool {
	select { // a signal that has arrived wins over a timeout of 0, and needs no timer
	case <-c:
		return true
	default:
	}
	select {
	case <-c:
		return true
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	return false
}
