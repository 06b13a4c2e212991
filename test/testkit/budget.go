package testkit

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/internal/pace"
)

// Budget is a [pace.Budget] under which every yield pays, however fast the work is.
type Budget struct{ Payments atomic.Int64 }

// Contended is always true.
func (*Budget) Contended() bool { return true }

// CPUTime uses up the slice that has just started.
func (*Budget) CPUTime() time.Duration {
	time.Sleep(pace.Slice)
	return 0
}

// Spend counts a payment.
func (b *Budget) Spend(context.Context, time.Duration) { b.Payments.Add(1) }
