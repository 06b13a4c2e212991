// Package retry spaces the attempts of an operation. Pure packages may use [Next], [Nth] and [Jitter].
// Backoff libraries keep their own clock and random source, which the simulator could not reproduce from a seed.
package retry

import (
	"context"
	"time"
)

// Next returns the delay after last, which is 0 at the start. Delays double from first up to limit.
func Next[D ~int64](last, first, limit D) D {
	if last > limit/2 {
		return limit
	}
	return min(max(2*last, first), limit)
}

// Nth returns the delay of [Next] after n earlier ones.
func Nth(n int, first, limit time.Duration) (d time.Duration) {
	for ; n >= 0 && d < limit; n-- {
		d = Next(d, first, limit)
	}
	return d
}

// Jitter shortens d by up to half. random is in [0, 1).
func Jitter(d time.Duration, random float64) time.Duration {
	return d/2 + time.Duration(random*float64(d/2))
}

// Sleep waits for d. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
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
