// Package retry decides whether and when a command resends events that have ids.
package retry

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Allowed reports whether an event with this outcome may still be accepted.
func Allowed(c codes.Code) bool {
	switch c {
	case codes.Unavailable, codes.ResourceExhausted, codes.Aborted, codes.DeadlineExceeded:
		return true
	}
	return false
}

// Delay returns the pause that a node asked for, or 0.
func Delay(st *spb.Status) time.Duration {
	for _, detail := range status.FromProto(st).Details() {
		if d, ok := detail.(*errdetails.RetryInfo); ok {
			return d.GetRetryDelay().AsDuration()
		}
	}
	return 0
}

// Backoff spaces attempts exponentially, within a time limit.
type Backoff struct {
	Within time.Duration
	since  time.Time
	delay  time.Duration
}

// Restart resets the delay and the limit after progress.
func (b *Backoff) Restart() { *b = Backoff{Within: b.Within} }

// Wait sleeps before the next attempt. It returns false if there should be none.
func (b *Backoff) Wait(ctx context.Context, atLeast time.Duration) bool {
	const first, most = 20 * time.Millisecond, 2 * time.Second
	if b.since.IsZero() {
		b.since, b.delay = time.Now(), first
	}
	delay := max(b.delay, atLeast)
	if time.Since(b.since)+delay > b.Within {
		return false
	}
	b.delay = min(2*b.delay, most)
	select {
	case <-ctx.Done():
		return false
	case <-time.After(delay):
		return true
	}
}
