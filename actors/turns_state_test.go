package actors_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
)

// onDisk is what a machine that starts now would load of a book.
func (r *replica) onDisk(t *testing.T, key string) (persistence.Head, persistence.State) {
	t.Helper()
	index, err := r.world.store.OpenIndex(r.id, 1)
	if err != nil {
		t.Fatal(err)
	}
	h, s, err := index.Heads.Load(persistence.AppendGrain(nil, "", "book", key))
	if err != nil {
		t.Fatal(err)
	}
	return h, s
}

// add publishes an event to each of some books.
func (w *world) add(words string, keys ...string) {
	b := &actors.Batch{}
	for _, key := range keys {
		b.Events = append(b.Events, w.event(key, words, ""))
	}
	w.publish(b)
}

// TestSmallStateIsInItsHead: a grain with a small state is loaded from its head alone, and only reading it adds nothing to
// the next checkpoint.
func TestSmallStateIsInItsHead(t *testing.T) {
	for _, budget := range []int64{1, 1 << 20} { // it leaves memory before the checkpoint, or is there
		w := newWorld(t, 1, budget, 1000)
		r := w.shards[0]
		r.lead()
		w.add("+1", "a")
		w.settle()
		w.add("+2", "a", "b")
		w.settle()
		last := r.committed
		w.add("+2", "b")
		w.settle()
		r.checkpoint(t)
		if h, s := r.onDisk(t, "a"); h.Seq != 2 || s.Seq != 2 || !s.Inline {
			t.Fatalf("budget %d: head %+v, state %+v", budget, h, s)
		}
		mend := r.flip(t, last) // whoever needs a record of it cannot load it
		r.crash(0)
		r.lead()
		b := &actors.Batch{Events: []actors.Event{w.event("a", "+3", "")}}
		w.publish(b)
		w.settle()
		if b.Refused != actors.Folded || b.Results[0].Outcome != actors.Folded {
			t.Errorf("budget %d: the record is needed: %v %+v", budget, b.Refused, b.Results)
		}
		mend()
		r.checkpoint(t)
		w.budget = 1
		r.crash(0)
		w.settle()
		_, before := r.index.Pending()
		get := &actors.Read{Get: &actors.Get{Kind: w.kind("book"), Key: "a"}}
		w.read(get)
		w.settle()
		if _, after := r.index.Pending(); get.Failed != actors.Folded || after != before {
			t.Errorf("budget %d: a read of a cold grain, %v %s, adds %d bytes to the checkpoint", budget, get.Failed, get.Why, after-before)
		}
		w.checkStates()
		w.close()
	}
}

// TestHeadOfTheBusy: the head of a grain that holds something uncommitted, and is changed, has no state in it, however
// often one was stored before; it has one again when all is committed.
func TestHeadOfTheBusy(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	for i := range 3 {
		w.add(fmt.Sprint("+", i), "a", "b")
		w.settle()
		r.checkpoint(t)
		w.add(fmt.Sprint("+c", i), "a", "b")
		r.idle()
		r.commit(len(r.proposed))
		w.add(fmt.Sprint("+u", i), "a")
		r.idle()
		if len(r.proposed) == 0 {
			t.Fatal("nothing is under way")
		}
		r.checkpoint(t)
		if h, s := r.onDisk(t, "a"); s.Seq != 0 || h.Seq != uint64(3*i+2) {
			t.Errorf("with uncommitted records: head %+v, state %+v", h, s)
		}
		if h, s := r.onDisk(t, "b"); !s.Inline || s.Seq != h.Seq || h.Seq != uint64(2*i+2) {
			t.Errorf("beside them: head %+v, state %+v", h, s)
		}
		w.settle()
		r.checkpoint(t)
		if h, s := r.onDisk(t, "a"); !s.Inline || s.Seq != h.Seq || h.Seq != uint64(3*i+3) {
			t.Errorf("when all is committed: head %+v, state %+v", h, s)
		}
	}
	r.crash(0)
	w.settle()
	w.checkStates()
}

// TestHeadBeforeItsSnapshot: a snapshot that came in a later entry than its record, and is not committed, is not named by
// what is stored.
func TestHeadBeforeItsSnapshot(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	w.add("+1", "a")
	w.settle()
	w.catalog = bookCatalog(1000, 2, 1)
	r.crash(0)
	r.lead()
	for range 5 {
		r.idle() // the cut to version 2 comes to the grain
	}
	if r.shard.Stats.Snapshots == 0 || len(r.proposed) == 0 {
		t.Fatalf("%d snapshots, %d entries under way", r.shard.Stats.Snapshots, len(r.proposed))
	}
	r.checkpoint(t)
	if h, s := r.onDisk(t, "a"); h.Seq != 1 || s.Snapshot.Index > r.committed {
		t.Errorf("entry %d is the last that is committed; head %+v, state %+v", r.committed, h, s)
	}
	r.crash(0)
	w.settle()
	w.checkStates()
}

// TestStateIsStoredSeldom: a checkpoint does not write the state of a grain in memory unless many records lie behind the one
// before, however small it is: a busy grain would be encoded for each.
func TestStateIsStoredSeldom(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000, 1)
	defer w.close()
	r := w.shards[0]
	r.lead()
	w.add("+1", "small")
	w.add("+1 big:3000", "large") // larger than its events
	w.settle()
	for i := range 70 {
		for _, key := range []string{"small", "large"} {
			h, s := r.onDisk(t, key)
			if stored := h.Seq / 32 * 32; h.Seq != uint64(i+1) || s.Seq != stored || s.Inline {
				t.Errorf("%s with %d records: a state of seq %d and %d bytes is stored, inline: %t", key, h.Seq, s.Seq, len(s.Data), s.Inline)
			}
		}
		w.add("+y", "small", "large")
		w.settle()
	}
}

// TestStatesOfThoseThatWillLeave: while grains leave memory, the heads that a checkpoint writes have the states of small
// grains in them, also of those that are still in memory.
func TestStatesOfThoseThatWillLeave(t *testing.T) {
	w := newWorld(t, 1, 1<<19, 1000, 100)
	defer w.close()
	r := w.shards[0]
	r.lead()
	const grains = 1000
	for round := range uint64(3) {
		for j := range grains {
			w.add("+x", fmt.Sprint("g", j))
		}
		w.settle()
		stay, _ := r.shard.Activations()
		if stay < 200 || stay == grains {
			t.Fatalf("%d of %d grains are in memory", stay, grains)
		}
		if round == 0 {
			continue // none had left when it began
		}
		written := 0
		for j := range grains {
			h, s := r.onDisk(t, fmt.Sprint("g", j))
			if h.Seq != round+1 {
				continue // waits for the next checkpoint
			}
			written++
			if !s.Inline || s.Seq != h.Seq {
				t.Errorf("round %d: g%d: head of record %d, state of %d, inline: %t", round, j, h.Seq, s.Seq, s.Inline)
			}
		}
		if written < grains-stay+50 {
			t.Errorf("round %d: %d heads are written, %d of %d grains are in memory", round, written, stay, grains)
		}
	}
}

func TestLargeStatesAreStoredLessOften(t *testing.T) {
	kind := cart(1)
	kind.SnapshotEvery = 1000
	r := newRig(t, kind, actors.Config{})
	stored := func(key string) uint64 {
		r.step(actors.Checkpoint{})
		index, err := r.w.store.OpenIndex(1, 1)
		r.must(err)
		_, state, err := index.Heads.Load(persistence.AppendGrain(nil, "", "cart", key))
		r.must(err)
		return state.Seq
	}
	r.tell(actors.Folded, "small", times(40, "size 2000")...)
	r.tell(actors.Folded, "large", times(40, "size 10000")...)
	if small, large := stored("small"), stored("large"); small != 40 || large != 0 {
		t.Errorf("after 40 records, the stored states are at seq %d and %d, want 40 and 0", small, large)
	}
	r.tell(actors.Folded, "large", times(40, "add 1")...)
	if large := stored("large"); large != 80 {
		t.Errorf("after 80 records, the large state is stored at seq %d", large)
	}
}
