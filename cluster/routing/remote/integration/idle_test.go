package integration

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/grains/catalog"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// TestIdle: the beat is due exactly while there are calls.
func TestIdle(t *testing.T) {
	var now time.Duration
	r := remote.New(remote.Options{Self: 1, Boot: 1, Catalog: catalog.Builtin(), Local: nowhere{}, Leader: func(uint64) (uint64, uint64) { return 0, 0 },
		Now: func() time.Duration { return now }, Go: func(func()) bool { return false }})
	idle := r.Idle()
	if idle == nil {
		t.Fatal("the beat is due without any call")
	}
	done := false
	b := &actors.Batch{Events: []actors.Event{event(t, "probe", "a", "1", &probev1.Append{}, "granary.probe.v1.Append")}, Done: func(*actors.Batch) { done = true }}
	if err := r.Publish(t.Context(), 1, b, true); err != nil {
		t.Fatal(err)
	}
	select {
	case <-idle:
	default:
		t.Error("nobody hears that a call has come")
	}
	if r.Idle() != nil {
		t.Error("the beat is not due although a call waits for a leader")
	}
	now = time.Minute
	r.Tick()
	if !done || b.Refused != actors.NoLeader {
		t.Errorf("behind a minute without a leader: done %t, %v", done, b.Refused)
	}
	if r.Idle() == nil {
		t.Error("the beat is due behind the last call")
	}
}
