// Package retry decides whether and when to repeat a failed call. Pure packages may use [Next], [Nth] and [Jitter].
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
	if b.since.IsZero() {
		b.since = time.Now()
	}
	b.delay = Next(b.delay, 20*time.Millisecond, 2*time.Second)
	delay := max(b.delay, atLeast)
	return time.Since(b.since)+delay <= b.Within && Sleep(ctx, delay)
}

// Call repeats an idempotent gRPC call after temporary errors, within a time limit. It returns the last error.
func Call(ctx context.Context, within time.Duration, call func() error) error {
	for backoff := (Backoff{Within: within}); ; {
		err := call()
		if st := status.Convert(err); !Allowed(st.Code()) || !backoff.Wait(ctx, Delay(st.Proto())) {
			return err
		}
	}
}
