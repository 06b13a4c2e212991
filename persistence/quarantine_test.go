package persistence

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// TestDrop: a shard that is dropped has no key any more, the other shards have theirs, and its replica is never usable
// again, also not behind an image and a crash; another replica is.
func TestDrop(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	last := big(t, source, 1, 4, 3)
	all := chunks(t, source, 1)
	for _, flushed := range []bool{false, true} {
		fs := vfs.NewCrashableMem()
		s := openStore(t, fs)
		big(t, s, 1, 5, 3)
		big(t, s, 2, 5, 3)
		if flushed {
			if err := s.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		beside := dump(t, s, 2)
		if err := s.Usable(1, 1); err != nil {
			t.Fatal(err)
		}
		if err := s.Quarantine(1, 1, "its digest at index 5 is another"); err != nil {
			t.Fatal(err)
		}
		crash := func() {
			t.Helper()
			crashed := fs.CrashClone(vfs.CrashCloneCfg{})
			_ = s.Close()
			fs = crashed
			s = openStore(t, fs)
			for replica, says := range map[uint64]string{1: "its digest at index 5 is another", 1<<32 | 1: ""} {
				err := s.Usable(1, replica)
				if errors.Is(err, ErrReplicaOver) != (says != "") || err != nil && (!strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "\n")) {
					t.Fatalf("replica %d: %v", replica, err)
				}
			}
			if err := s.Usable(2, 1); err != nil {
				t.Fatal(err)
			}
		}
		crash()
		if got := dump(t, s, 1); len(got) == 0 {
			t.Fatal("a quarantine deletes")
		}
		if err := s.Usable(1, 1); !strings.Contains(err.Error(), "shard 1: replica 1 is quarantined: ") {
			t.Error(err)
		}
		if err := s.Drop(1, 1); err != nil {
			t.Fatal(err)
		}
		crash()
		if got := dump(t, s, 1); len(got) != 0 {
			t.Fatalf("left: %v", got)
		}
		if err := s.Usable(1, 1); !strings.Contains(err.Error(), "shard 1: replica 1 was removed: ") {
			t.Error(err)
		}
		in, err := receive(s, 1, all)
		if err == nil {
			err = in.Install(0, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		crash()
		want := append(imaged(dump(t, source, 1), last), hardKey(1, 0, last))
		slices.Sort(want)
		if got := dump(t, s, 1); !slices.Equal(got, want) {
			t.Errorf("the image gives\n%s", strings.Join(got, "\n"))
		}
		if got := dump(t, s, 2); !slices.Equal(got, beside) {
			t.Error("the shard beside it has changed")
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDropCrash: power fails anywhere while a replica is dropped that never was in quarantine. What is left of it is all, and it
// is as usable as it was; or nothing, and it is never usable again. With its tombstone written later or not at all it would
// come back without a memory of its votes.
func TestDropCrash(t *testing.T) {
	random := newRand(*imageSeed)
	for _, flushed := range []bool{false, true} {
		mem := vfs.NewCrashableMem()
		var on atomic.Bool
		var mu sync.Mutex
		var clones []*vfs.MemFS
		fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if on.Load() && writes(op) {
				mu.Lock()
				defer mu.Unlock()
				clones = append(clones, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(101), RNG: random}))
			}
			return nil
		}))
		s := openStore(t, fs)
		big(t, s, 1, 30, 5)
		big(t, s, 2, 5, 3)
		if err := pebbledb.Unwrap(s.db).LogData(nil, pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if flushed {
			if err := s.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		before, beside := dump(t, s, 1), dump(t, s, 2)
		on.Store(true)
		if err := s.drop(1, 1, 0); err != nil { // as much that it is excised
			t.Fatal(err)
		}
		on.Store(false)
		during := len(clones)
		clones = append(clones, mem.CrashClone(vfs.CrashCloneCfg{}))
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		all, none := 0, 0
		for i, clone := range clones {
			c := openStore(t, clone)
			usable := c.Usable(1, 1)
			switch got := dump(t, c, 1); {
			case slices.Equal(got, before) && usable == nil && i < during:
				all++
			case len(got) == 0 && errors.Is(usable, ErrReplicaOver) && strings.Contains(usable.Error(), "was removed"):
				none++
			default:
				t.Errorf("flushed %t, crash %d of %d (repeat with -image.seed %d): %d of %d keys are left, and the replica: %v", flushed, i, during, *imageSeed, len(got), len(before), usable)
			}
			if got := dump(t, c, 2); !slices.Equal(got, beside) {
				t.Errorf("flushed %t, crash %d: the shard beside it has changed", flushed, i)
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if all == 0 || none < 2 {
			t.Errorf("flushed %t: %d crashes before it was dropped, %d behind", flushed, all, none)
		}
	}
}

// TestDropRules: what cannot be dropped is refused.
func TestDropRules(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	if err := s.Drop(3, 1); err == nil || !strings.Contains(err.Error(), "shards 1 to 2") {
		t.Error(err)
	}
	if err := s.Drop(1, 0); err == nil || !strings.Contains(err.Error(), "must not be 0") {
		t.Error(err)
	}
	if err := s.Quarantine(1, 7, strings.Repeat("x", 5000)); err != nil {
		t.Fatal(err)
	}
	if _, why, err := s.overBecause(1, 7); err != nil || len(why) != maxReason {
		t.Errorf("%d bytes of the reason, %v", len(why), err)
	}
	if err := s.db.Set(quarantineKey(1, 7), nil, pebble.Sync); err != nil {
		t.Fatal(err)
	}
	if err := s.Usable(1, 7); err == nil || errors.Is(err, ErrReplicaOver) {
		t.Error(err)
	}
}

// TestDropLittle: a small shard is dropped without a table being written for it, as a node that is drained drops many.
func TestDropLittle(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	big(t, s, 1, 5, 3)
	before := s.db.Metrics().Flush.Count
	if err := s.Drop(1, 1); err != nil {
		t.Fatal(err)
	}
	if n := s.db.Metrics().Flush.Count - before; n != 0 {
		t.Errorf("%d flushes", n)
	}
	if got := dump(t, s, 1); len(got) > 0 {
		t.Errorf("%d keys are left", len(got))
	}
}

// TestDropDamaged: a shard of which a table is damaged can be dropped, and an image takes its place.
func TestDropDamaged(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	last := big(t, source, 1, 300, 20)
	all := chunks(t, source, 1)
	mem := vfs.NewMem()
	s := openStore(t, mem)
	big(t, s, 1, 300, 20)
	big(t, s, 2, 5, 3)
	beside := dump(t, s, 2)
	if err := s.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := mem.List("data")
	if err != nil {
		t.Fatal(err)
	}
	damaged := 0
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		f, err := mem.OpenReadWrite("data/"+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		info, err := f.Stat()
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > 100_000 {
			damaged++
			if _, err := f.WriteAt([]byte("damaged"), info.Size()/2); err != nil {
				t.Fatal(err)
			}
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	s = openStore(t, mem)
	defer s.Close()
	m, err := s.Image(1)
	if err == nil {
		err = errors.Join(m.Write(func([]byte) error { return nil }), m.Close())
	}
	if damaged == 0 || err == nil || !strings.Contains(err.Error(), ".sst") {
		t.Fatalf("%d tables are damaged, and an image of the shard gives %v", damaged, err)
	}
	if err := s.Check(t.Context(), 1); !errors.Is(err, entry.ErrCorrupt) || !strings.Contains(err.Error(), ".sst") {
		t.Errorf("what is damaged is read: %v", err)
	}
	if err := errors.Join(s.Check(t.Context(), 2), s.Check(t.Context(), MetaShard)); err != nil {
		t.Error(err)
	}
	if err := errors.Join(s.db.Set(key(1, 0), nil, pebble.Sync), s.db.Set(key(1, 0xff), nil, pebble.Sync), s.db.Flush()); err != nil { // over all of it
		t.Fatal(err)
	}
	db := pebbledb.Unwrap(s.db)
	if err := db.Compact(t.Context(), key(1, 0)[:8], key(3, 0)[:8], false); err == nil || s.Damaged() == nil {
		t.Errorf("the damage is not met: %v %v", err, s.Damaged())
	}
	if err := s.Drop(1, 1); err != nil {
		t.Fatal(err)
	}
	if err := s.db.Flush(); err != nil { // what is in memory comes first
		t.Fatal(err)
	}
	if size, err := pebbledb.Unwrap(s.db).EstimateDiskUsage(span(1)); err != nil || size != 0 {
		t.Errorf("%d bytes of it are still on the disk, %v", size, err)
	}
	in, err := receive(s, 1, all)
	if err == nil {
		err = in.Install(0, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := append(imaged(dump(t, source, 1), last), hardKey(1, 0, last))
	slices.Sort(want)
	if got := dump(t, s, 1); !slices.Equal(got, want) {
		t.Error("the shard is not what the image has")
	}
	if got := dump(t, s, 2); !slices.Equal(got, beside) {
		t.Error("the shard beside it has changed")
	}
	if err := s.Check(t.Context(), 1); err != nil {
		t.Error(err)
	}
	s.Mended()                                                      // else no table would be rewritten any more
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // it waits for ever if the store is not told to go on
	defer cancel()
	if err := pebbledb.Unwrap(s.db).Compact(ctx, key(1, 0)[:8], key(3, 0)[:8], false); err != nil || s.Damaged() != nil {
		t.Errorf("the tables cannot be rewritten: %v %v", err, s.Damaged())
	}
}
