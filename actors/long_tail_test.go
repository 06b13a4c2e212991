package actors_test

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// allocated returns the number and the bytes of a function's allocations.
func (r *rig) allocated(f func()) (count, bytes uint64) {
	// The counters cover the process, and the in-memory WAL grows in the background until it is synced.
	b := r.w.store.NewBatch()
	r.must(errors.Join(b.Delete([]byte("no such key"), nil), b.Commit(pebble.Sync)))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs, after.TotalAlloc - before.TotalAlloc
}

// rareSnapshots is a cart with the longest interval between snapshots.
func rareSnapshots() grains.Kind[*probev1.Reply] {
	kind := cart(1)
	kind.SnapshotEvery = grains.DefaultSnapshotLimit
	return kind
}

// wantRecords reads a page of the records 1 to last.
func (r *rig) wantRecords(key string, last uint64, newestFirst bool, want int) {
	r.t.Helper()
	h := &actors.History{Kind: r.kind, Key: key, To: last, Limit: 1000, NewestFirst: newestFirst}
	read := &actors.Read{History: h}
	if r.step(read); len(h.Records) != want || h.More != (uint64(want) < last) {
		r.t.Fatalf("newest first %v: %d records, more %v, want %d: %s", newestFirst, len(h.Records), h.More, want, read.Why)
	}
	for i, rec := range h.Records {
		if newestFirst && rec.Seq != last-uint64(i) || !newestFirst && rec.Seq != uint64(i+1) {
			r.t.Fatalf("newest first %v: record %d has seq %d", newestFirst, i, rec.Seq)
		}
	}
}

func TestHistoryPageCopiesEachRecordOnce(t *testing.T) {
	const records, otherBytes = 1000, 16 << 10
	r := newRig(t, rareSnapshots(), actors.Config{CheckpointRecords: 50})
	other := command("add 1" + strings.Repeat(" ", otherBytes))
	for range records + 100 {
		r.step(&actors.Batch{Events: []actors.Event{r.event("a", command("add 1")), r.event("b", other)}})
	}
	r.restart(rareSnapshots())
	for _, newestFirst := range []bool{false, true} {
		count, bytes := r.allocated(func() { r.wantRecords("a", records, newestFirst, records) })
		if count > 30*records || bytes > records*otherBytes/2 {
			t.Errorf("newest first %v: %d allocations of %d bytes", newestFirst, count, bytes)
		}
	}
}

func TestHistoryPageEndsAtItsBytes(t *testing.T) {
	r := newRig(t, rareSnapshots(), actors.Config{})
	for range 20 {
		r.tell(actors.Folded, "a", times(5, "add 1"+strings.Repeat(" ", 100_000))...)
	}
	r.wantRecords("a", 100, false, 21)
	r.wantRecords("a", 100, true, 21)
}

func TestRepairRarelyCopiesTheState(t *testing.T) {
	const state = 500_000
	kind := rareSnapshots()
	r := newRig(t, kind, actors.Config{})
	r.tell(actors.Folded, "a", "size 500000", "random")
	r.tell(actors.Folded, "a", times(500, "add 1")...)
	r.tell(actors.Folded, "a", "size 2000000", "size 500000")
	r.tell(actors.Folded, "a", times(500, "add 1")...)
	r.cfg.MaxStateBytes = 1 << 20
	r.restart(kind)
	r.wantSuspended("a")
	_, bytes := r.allocated(func() { r.repair(actors.Folded, "a", actors.Repair{Replayed: 1003, Skipped: 1}) })
	if r.wantCount("a", 0, 1000); bytes > 200*state {
		t.Errorf("the repair allocated %d times the state", bytes/state)
	}
}

func TestAuditReplaysTurnsNearSnapshots(t *testing.T) {
	turns := 0
	counting := func(step uint64) grains.Kind[*probev1.Reply] {
		kind := cart(1)
		kind.SnapshotEvery = 0
		kind.Handlers = append(kind.Handlers, grains.On(func(_ *grains.Turn, s *probev1.Reply, _ *probev1.Append) error {
			turns++
			s.Count += step
			return nil
		}))
		return kind
	}
	r, keys := newRig(t, counting(1), actors.Config{}), []string{"a", "b", "c", "d"}
	for _, key := range keys { // snapshots at 64 and 1,088
		r.tell(actors.Folded, key, times(64, "add 1")...)
		r.tell(actors.Folded, key, "size 50000")
		r.tell(actors.Folded, key, times(950, "add 1")...)
	}
	for range 80 {
		for _, key := range keys {
			r.w.now += time.Second.Microseconds() // every turn gets a digest
			r.step(&actors.Batch{Events: []actors.Event{r.event(key, &probev1.Append{})}})
		}
	}
	turns = 0
	if r.restart(counting(1)); turns != len(keys) {
		t.Errorf("the audit replayed %d turns, want one per grain", turns)
	}
	if r.restart(counting(2)); len(r.seen.Mismatches) == 0 {
		t.Error("the audit missed a changed handler")
	}
}
