package client

import (
	"sync"
	"sync/atomic"
	"time"
)

// The retry budget, which the Python and TypeScript clients share; see docs/reference/api.md.
const (
	retryReserve     = 100
	retriesPerSecond = 10
	retriesPerCall   = 0.1
)

// retryBudget limits the retries of calls that an overloaded node has refused, which would multiply its load.
// The zero value is full.
type retryBudget struct {
	calls atomic.Int64 // not yet credited

	mu       sync.Mutex
	spent    float64
	credited time.Time
}

// spend takes one retry from the budget, if there is one.
func (b *retryBudget) spend(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	earned := float64(b.calls.Swap(0)) * retriesPerCall
	if now.After(b.credited) {
		earned += now.Sub(b.credited).Seconds() * retriesPerSecond
		b.credited = now
	}
	b.spent = max(b.spent-earned, 0)
	if b.spent+1 > retryReserve {
		return false
	}
	b.spent++
	return true
}
