package persistence

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/internal/entry"
)

// split writes the entry by which shard 1 gives its upper half away.
func (a *author) split(to uint64) *raftpb.Entry {
	var b entry.Builder
	b.Reset(a.time)
	d := entry.Division{Shard: to, First: 0, Middle: 1 << 63, Last: math.MaxUint64}
	b.Append(&entry.Record{Type: entry.Split, Time: a.time, Payload: d.Append(nil)})
	data := b.Close(entry.Header{Lineage: 1, Term: 1, Index: a.next, Previous: a.prev})
	a.prev = a.next
	return a.append(1, data)
}

// more writes an entry of a shard behind the split.
func more(shard, index, previous uint64, key string, seq uint64, at int64) *raftpb.Entry {
	var b entry.Builder
	b.Reset(at)
	b.Append(&entry.Record{Type: entry.Input, Kind: "k", Key: []byte(key), Seq: seq, Time: at, Event: "e"})
	term, typ := uint64(1), raftpb.EntryNormal
	return &raftpb.Entry{Index: &index, Term: &term, Type: &typ, Data: b.Close(entry.Header{Lineage: shard, Term: 1, Index: index, Previous: previous})}
}

// view is what a shard shows.
type view struct {
	grains  []Listed
	timers  []Timer
	due     []Timer
	letters []DeadLetter
}

func look(t failer, x *Index) (v view) {
	t.Helper()
	var errs [4]error
	v.grains, errs[0] = x.Heads.List("", "k", "", "", 1000)
	v.timers, errs[1] = x.Timers.List(TimerRange{Kind: "k"}, 1000)
	v.due, errs[2] = x.Timers.Due(math.MaxInt64, nil, 1000)
	v.letters, errs[3] = x.DeadLetters.List("", "", DeadLetter{}, 1000)
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	if x.DeadLetters.Count() != len(v.letters) {
		t.Fatalf("%d dead letters are counted, %d listed", x.DeadLetters.Count(), len(v.letters))
	}
	return v
}

// half is what a shard must show of what was before the split.
func (v view) half(upper bool) (h view) {
	other := func(grain string) bool { return (xxhash.Sum64String(grain) >= 1<<63) != upper }
	letter := func(l DeadLetter) bool { return other(string(AppendGrain(nil, "", l.Kind, l.Key))) }
	timer := func(t Timer) bool { return other(t.Grain) }
	h.grains = slices.DeleteFunc(slices.Clone(v.grains), func(g Listed) bool { return other(string(AppendGrain(nil, "", "k", g.Key))) })
	h.timers = slices.DeleteFunc(slices.Clone(v.timers), timer)
	h.due = slices.DeleteFunc(slices.Clone(v.due), timer)
	h.letters = slices.DeleteFunc(slices.Clone(v.letters), letter)
	return h
}

func (v view) equal(o view) bool { return fmt.Sprint(v) == fmt.Sprint(o) }

// TestClone: whenever a shard begins to be made of another, however often the node ends meanwhile, behind the split each
// half shows its own grains, reminders and dead letters, and both know the journal up to there, the producers, ids and sends.
func TestClone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewMem()
		s := openStore(t, fs)
		defer func() { _ = s.Close() }()
		if err := s.SplitOff(3); err != nil {
			t.Fatal(err)
		}
		a := newAuthor(t)
		l, x := openLog(t, s), ask(s)
		var c *Clone
		write := func(e *raftpb.Entry) {
			put(t, s, l, e)
			apply(t, x, e)
			l.Applied(e.GetIndex())
		}
		follow := func() {
			applied, _ := x.Applied()
			var err error
			if c == nil {
				c, err = s.Clone(1, 3, nil)
			}
			if err == nil {
				err = c.Follow(rapid.Uint64Range(c.Applied(), max(applied, c.Applied())).Draw(t, "upto"))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		checkpointed := false
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			default:
				write(a.write(t))
			case 6, 7:
				if checkpointed {
					follow()
				}
			case 8:
				if err := x.Checkpoint(0, x.LastTime()-idWindow); err != nil {
					t.Fatal(err)
				}
				applied, _ := x.Applied()
				checkpointed = applied > 0
			case 9: // the node ends
				c = nil
				if rapid.Bool().Draw(t, "begins anew") {
					if all, err := s.SplitsOff(); err != nil || len(all) > 0 || len(dump(t, s, 3)) > 0 {
						t.Fatalf("%v %v, and shard 3 has %d keys", all, err, len(dump(t, s, 3)))
					}
				}
			}
		}
		before := look(t, x)
		at := a.next
		write(a.split(3))
		// what comes behind the split is not for the new shard
		write(more(1, at+1, at, "later", 1, x.LastTime()))
		a.next++
		var err error
		if !checkpointed { // there is nothing to copy: the shard is made of the log alone
			return
		}
		if c == nil {
			if c, err = s.Clone(1, 3, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Follow(at + 1); err != nil || !c.Born() || c.Applied() != at {
			t.Fatalf("%v, born %t at %d, want %d", err, c.Born(), c.Applied(), at)
		}
		if all, err := s.SplitsOff(); err != nil || !slices.Equal(all, []SplitOff{{Shard: 3, From: 1, Index: at, First: 1 << 63}}) {
			t.Fatalf("%+v %v", all, err)
		}
		if err := x.Checkpoint(0, x.LastTime()-idWindow); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = openStore(t, fs)
		upper, err := s.OpenIndex(3, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := look(t, upper), before.half(true); !got.equal(want) {
			t.Fatalf("the upper half shows\n%+v\nwant\n%+v", got, want)
		}
		x = ask(s)
		got, want := look(t, x), before.half(false)
		got.grains = slices.DeleteFunc(got.grains, func(l Listed) bool { return l.Key == "later" })
		if !got.equal(want) {
			t.Fatalf("the lower half shows\n%+v\nwant\n%+v", got, want)
		}
		if upper.Lineage() != 3 || x.Lineage() != 1 || upper.Outbox.Delivered() != at {
			t.Fatalf("lineages %d and %d, sends of the upper half taken in up to %d of %d", x.Lineage(), upper.Lineage(), upper.Outbox.Delivered(), at)
		}
		for lineage, m := range a.inbox {
			if upper.Inbox.Mark(lineage) != m {
				t.Fatalf("inbox %d: %v, want %v", lineage, upper.Inbox.Mark(lineage), m)
			}
		}
		for id, p := range a.producers {
			got, err := upper.Producers.Get(id)
			if err != nil || got == nil || got.Watermark != p.Watermark || got.Epoch != p.Epoch {
				t.Fatalf("producer %q: %+v %v, want %+v", id, got, err, p)
			}
		}
		// the journal goes on in the new shard, and is read from its beginning as one
		l3, err := s.OpenLog(3, 0)
		if err != nil {
			t.Fatal(err)
		}
		e := more(3, at+1, at, "new", 1, upper.LastTime())
		put(t, s, l3, e)
		if err := upper.Apply(e, nil); err != nil {
			t.Fatal(err)
		}
		if err := upper.Checkpoint(at, 0); err != nil {
			t.Fatal(err)
		}
		old, _, err := s.Committed(1, Place{Lineage: 1}, at, math.MaxInt)
		if err != nil {
			t.Fatal(err)
		}
		var all []*entry.Reader
		for place := (Place{Lineage: 1}); place.Index < at+1; {
			some, behind, err := s.Committed(3, place, at+1, 100)
			if err != nil {
				t.Fatal(err)
			}
			all, place = append(all, some...), behind
		}
		if len(all) != len(old)+1 || all[len(all)-1].Header.Lineage != 3 {
			t.Fatalf("%d entries are read of the new shard, want %d", len(all), len(old)+1)
		}
		// and an image of it is one
		other := openStore(t, vfs.NewMem())
		defer other.Close()
		if err := other.SplitOff(3); err != nil {
			t.Fatal(err)
		}
		in, err := receive(other, 3, chunks(t, s, 3))
		if err == nil {
			err = in.Install(0, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		moved, err := other.OpenIndex(3, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := look(t, moved), look(t, upper); !got.equal(want) {
			t.Fatalf("moved it shows\n%+v\nwant\n%+v", got, want)
		}
	})
}

// TestCloneStops: a copy that may not go on leaves nothing, and the next one begins anew.
func TestCloneStops(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	if err := s.SplitOff(3); err != nil {
		t.Fatal(err)
	}
	big(t, s, 1, 5, 100)
	if _, err := s.Clone(1, 3, func() bool { return false }); !errors.Is(err, ErrImageClosed) {
		t.Fatal(err)
	}
	if names := leftovers(t, s); len(names) != 0 {
		t.Fatalf("left: %v", names)
	}
	asked := 0
	if _, err := s.Clone(1, 3, func() bool { asked++; return true }); err != nil || asked == 0 {
		t.Fatalf("asked %d times: %v", asked, err)
	}
}

// TestCloneOfADamagedShard: what is damaged is not handed on.
func TestCloneOfADamagedShard(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	if _, err := s.Clone(1, 3, nil); err == nil {
		t.Fatal("there is no shard 3")
	}
	if err := s.SplitOff(3); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Clone(1, 3, nil); !errors.Is(err, ErrNoImage) {
		t.Fatal(err)
	}
	big(t, s, 1, 5, 100)
	if err := s.db.Set(logKey(nil, 1, 3), []byte("no frame at all"), pebble.Sync); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Clone(1, 3, nil); !errors.Is(err, entry.ErrCorrupt) {
		t.Fatal(err)
	}
	if names := leftovers(t, s); len(names) != 0 {
		t.Fatalf("left: %v", names)
	}
	if keys := dump(t, s, 3); len(keys) != 0 {
		t.Fatalf("shard 3 has %v", keys)
	}
}
