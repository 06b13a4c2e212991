package replica

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
)

// queueModel offers calls to a replica whose runs take a millisecond per call.
type queueModel struct {
	t              *testing.T
	set            *Set
	now, busyUntil int64
	wait           time.Duration // the longest of an accepted call
}

func newQueueModel(t *testing.T) *queueModel {
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1,
		CacheBytes: 1 << 20, GatherBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	m := &queueModel{t: t}
	m.set, err = Open(Config{Node: 2, Store: store, Logger: slog.New(slog.DiscardHandler),
		Directory: directory.New(func() int64 { return m.now }), Attach: func(*Replica) func() { return func() {} }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// offer makes calls at a rate per second, and returns how many were accepted and refused.
func (m *queueModel) offer(rate int64, d time.Duration, like actors.Batch) (accepted, refused int) {
	m.wait = 0
	for end := m.now + d.Microseconds(); m.now < end; m.now += 1e6 / rate {
		if r := m.set.Get(1); m.now >= m.busyUntil {
			m.busyUntil = m.now + 1000*int64(len(r.Run(m.now).Batches))
			r.Reply()
		}
		arrived, taken := m.now, true
		b := &actors.Batch{Link: like.Link, Bulk: like.Bulk, Events: make([]actors.Event, 1), Done: func(*actors.Batch) {
			if m.wait = max(m.wait, time.Duration(m.now-arrived)*time.Microsecond); !taken {
				m.t.Error("a refused call ran")
			}
		}}
		switch err := m.set.Publish(m.t.Context(), 1, b, false); {
		case err == nil:
			accepted++
		case errors.Is(err, routing.ErrOverloaded):
			refused, taken = refused+1, false
		default:
			m.t.Fatal(err)
		}
	}
	return accepted, refused
}

func TestOverloadRefusesCallsEarly(t *testing.T) {
	for _, rate := range []int64{1250, 2000, 10_000} {
		m := newQueueModel(t)
		m.offer(rate, 30*time.Second, actors.Batch{})
		before := m.set.Refused.Load()
		accepted, refused := m.offer(rate, 5*time.Second, actors.Batch{})
		if accepted < 4700 || m.wait > 2*targetWait*time.Microsecond || m.set.Refused.Load()-before != uint64(refused) {
			t.Errorf("%d calls per second: %d accepted and %d refused, waiting up to %v", rate, accepted, refused, m.wait)
		}
		for _, stream := range []actors.Batch{{Link: &actors.Link{}}, {Bulk: true}} {
			if _, refused := m.offer(10_000, 50*time.Millisecond, stream); refused > 0 {
				t.Errorf("%d batches of a stream were refused", refused)
			}
		}
		m.offer(500, 6*time.Second, actors.Batch{})
		if _, refused := m.offer(100_000, 10*time.Millisecond, actors.Batch{}); refused > 0 {
			t.Errorf("%d calls of a burst after the overload were refused", refused)
		}
	}
}

func TestStallsRefuseNothing(t *testing.T) {
	m := newQueueModel(t)
	for _, stall := range []time.Duration{time.Second, 3 * time.Second, time.Second, time.Second} {
		m.busyUntil = m.now + stall.Microseconds()
		if _, refused := m.offer(250, 5*time.Second, actors.Batch{}); refused > 0 || m.wait < stall {
			t.Errorf("%d calls were refused after a stall of %v; waited %v", refused, stall, m.wait)
		}
	}
}
