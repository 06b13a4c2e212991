package testkit

import (
	"context"
	"testing"
	"time"
)

// LateTimeout returns a context with a timeout that reports its end late, as on a busy machine. A gRPC server thus
// ends a call first.
func LateTimeout(t testing.TB, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout+300*time.Millisecond)
	t.Cleanup(cancel)
	return lateContext{ctx, time.Now().Add(timeout)}
}

type lateContext struct {
	context.Context
	deadline time.Time
}

// Deadline implements [context.Context].
func (c lateContext) Deadline() (time.Time, bool) { return c.deadline, true }
