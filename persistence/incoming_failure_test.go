package persistence

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/granary-dev/granary/internal/entry"
)

// writes are the operations that change a file system.
func writes(op errorfs.Op) bool {
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpLink, errorfs.OpRemove, errorfs.OpRemoveAll, errorfs.OpRename, errorfs.OpMkdirAll, errorfs.OpFileClose,
		errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo, errorfs.OpFileFlush:
		return true
	}
	return false
}

// TestImageCrash: a crash at any moment while an image is received and installed leaves the shard as it was or as it is in
// the image, and behind Install as in the image. What is left of the transfer goes when the store is opened.
func TestImageCrash(t *testing.T) {
	defer func() {
		if t.Failed() {
			t.Logf("to repeat it: go test ./persistence -run TestImageCrash -image.seed %d", *imageSeed)
		}
	}()
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	last := big(t, source, 1, 12, 4)
	all := chunks(t, source, 1)
	installed := append(imaged(dump(t, source, 1), last), hardKey(7, 3, last))
	slices.Sort(installed)
	for _, flushed := range []bool{false, true} {
		random := newRand(*imageSeed)
		mem := vfs.NewCrashableMem()
		var mu sync.Mutex // Pebble writes beside, too
		var on bool
		var clones []*vfs.MemFS
		fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if on && writes(op) {
				clones = append(clones, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(101), RNG: random}))
			}
			return nil
		}))
		s := openStore(t, fs)
		// what the shard has: another past, a part of which is not synced yet
		b := s.NewBatch()
		for _, e := range []kv{{logKey(nil, 1, 1), entry.AppendFrame(nil, 1, 1, 6, 0, nil)}, {key(1, keyHard), appendUvs(nil, 7, 3, 1)}, {append(key(1, keyHead), "gone"...), []byte{1, 1, 1}},
			{key(2, keyHead), []byte("beside")}} {
			if err := b.Set(e.k, e.v, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := b.Commit(pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if flushed {
			if err := s.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		before := dump(t, s, 1)
		mu.Lock()
		on = true
		mu.Unlock()
		in, err := receive(s, 1, all)
		if err == nil {
			err = in.Install(7, 3)
		}
		if err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		on = false
		done := len(clones)
		clones = append(clones, mem.CrashClone(vfs.CrashCloneCfg{}))
		mu.Unlock()
		var old, whole int
		for i, clone := range clones {
			c, err := Open(Options{Dir: "data", FS: clone, CacheBytes: 1 << 20})
			if err != nil {
				t.Fatalf("flushed %t, crash %d of %d: %v", flushed, i, len(clones), err)
			}
			switch got := dump(t, c, 1); {
			case slices.Equal(got, installed):
				whole++
			case slices.Equal(got, before) && i < done:
				old++
			default:
				t.Fatalf("flushed %t, crash %d of %d leaves\n%s", flushed, i, len(clones), strings.Join(got, "\n"))
			}
			if got := dump(t, c, 2); len(got) != 1 {
				t.Errorf("the shard beside it has %v", got)
			}
			if names := leftovers(t, c); len(names) != 0 {
				t.Errorf("left: %v", names)
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if old < 10 || whole < 2 {
			t.Errorf("flushed %t: %d crashes leave the old shard, %d the image", flushed, old, whole)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestImageFailures: whatever operation on the tables fails, the shard is as it was, or the image is in; the store goes on,
// and the next image is taken.
func TestImageFailures(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	last := big(t, source, 1, 12, 4)
	all := chunks(t, source, 1)
	installed := append(imaged(dump(t, source, 1), last), hardKey(7, 3, last))
	slices.Sort(installed)
	failed := 0
	for n := int32(0); n < 200; n++ {
		var count atomic.Int32
		var on, hit atomic.Bool
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if !on.Load() || !writes(op) && op.Kind != errorfs.OpFileReadAt && op.Kind != errorfs.OpOpen || !strings.Contains(op.Path, incomingDir) {
				return nil
			}
			if count.Add(1) == n+1 {
				hit.Store(true)
				return syscall.ENOSPC
			}
			return nil
		}))
		s := openStore(t, fs)
		if err := s.db.Set(key(1, keyHard), appendUvs(nil, 7, 3, 0), pebble.Sync); err != nil {
			t.Fatal(err)
		}
		before := dump(t, s, 1)
		on.Store(true)
		in, err := receive(s, 1, all)
		if err == nil {
			err = in.Install(7, 3)
		}
		on.Store(false)
		if got := dump(t, s, 1); !slices.Equal(got, installed) && (err == nil || !slices.Equal(got, before)) {
			t.Fatalf("operation %d: %v leaves\n%s", n, err, strings.Join(got, "\n"))
		} else if slices.Equal(got, before) {
			failed++
			if !errors.Is(err, syscall.ENOSPC) && !strings.Contains(err.Error(), "no space left") {
				t.Errorf("operation %d: %v", n, err)
			}
			if in, err = receive(s, 1, all); err == nil {
				err = in.Install(7, 3)
			}
			if err != nil || !slices.Equal(dump(t, s, 1), installed) {
				t.Errorf("operation %d: the next image: %v", n, err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if !hit.Load() {
			break
		}
	}
	if failed < 10 {
		t.Errorf("only %d operations failed", failed)
	}
}

// TestImageRoom: an image that does not fit beside the reserve is refused when it begins, or when the disk fills up.
func TestImageRoom(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	big(t, source, 1, 3, 2)
	if err := source.db.Flush(); err != nil {
		t.Fatal(err)
	}
	all := chunks(t, source, 1)
	d := &disk{FS: vfs.NewMem(), free: 1 << 40}
	s, err := Open(Options{Dir: "data", FS: d, Shards: 2, CacheBytes: 1 << 20, ReserveBytes: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	d.free = 64 << 20
	if _, err := receive(s, 1, all); !errors.Is(err, ErrNoRoom) || !strings.Contains(err.Error(),
		"1 MiB are needed in addition to the reserve of 64 MiB, but the disk of data has 64 MiB free") {
		t.Errorf("%v", err)
	}
	d.free = 90 << 20
	in, err := receive(s, 1, all[:1])
	noError(t, err)
	d.free = 64 << 20
	if err := in.Write(all[1]); !errors.Is(err, ErrNoRoom) {
		t.Errorf("%v", err)
	}
	if names := leftovers(t, s); len(names) != 0 {
		t.Errorf("left: %v", names)
	}
	d.free = 65 << 20
	in, err = receive(s, 1, all)
	if err == nil {
		err = in.Install(0, 0)
	}
	if err != nil {
		t.Error(err)
	}
}

// TestImageEnds: an image that is closed while it is written ends the writing; one that fails to be sent ends with the
// error of the sender; neither is written twice; and one that is received can be given up.
func TestImageEnds(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	big(t, source, 1, 200, 20)
	for _, after := range []int{0, 1, 2, 3} {
		m, err := source.Image(1)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		gone := errors.New("the receiver is gone")
		err = m.Write(func([]byte) error {
			if n++; n > after {
				return gone
			}
			return nil
		})
		if !errors.Is(err, gone) || n != after+1 {
			t.Errorf("after %d chunks: %v, %d calls", after, err, n)
		}
		if err := m.Write(func([]byte) error { return nil }); err == nil ||
			!strings.Contains(err.Error(), "already written") {
			t.Errorf("written twice: %v", err)
		}
		if err := errors.Join(m.Close(), m.Close()); err != nil {
			t.Fatal(err)
		}
		if err := m.Write(func([]byte) error { return nil }); !errors.Is(err, ErrImageClosed) {
			t.Errorf("written behind its end: %v", err)
		}

		if m, err = source.Image(1); err != nil {
			t.Fatal(err)
		}
		reached, goOn := make(chan struct{}), make(chan struct{})
		ended := make(chan error)
		go func() {
			n := 0
			ended <- m.Write(func([]byte) error {
				if n++; n == after+1 {
					close(reached)
					<-goOn
				}
				if n > after+1 {
					t.Error("a chunk behind the end")
				}
				return nil
			})
		}()
		<-reached
		closed := make(chan error)
		go func() { closed <- m.Close() }()
		<-m.stop
		close(goOn)
		if err := <-ended; !errors.Is(err, ErrImageClosed) {
			t.Errorf("after %d chunks: %v", after, err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	}
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	all := chunks(t, source, 1)
	for n := range len(all) {
		in, err := receive(s, 1, all[:n])
		if err != nil {
			t.Fatal(err)
		}
		if n%2 == 0 {
			if err := in.Install(0, 0); err == nil || !strings.Contains(err.Error(), "not complete") {
				t.Errorf("a part of an image: %v", err)
			}
		}
		if err := errors.Join(in.Abort(), in.Abort()); err != nil {
			t.Error(err)
		}
		if err := in.Write(all[n]); err == nil {
			t.Error("one that was given up takes more")
		}
		if names := leftovers(t, s); len(names) != 0 {
			t.Errorf("left: %v", names)
		}
	}
	if got := dump(t, s, 1); len(got) != 0 {
		t.Errorf("the shard has %v", got)
	}
	for _, shard := range []uint64{0, 3, MetaShard + 1} {
		if _, err := s.Image(shard); err == nil || !strings.Contains(err.Error(), "the store has shards 1 to 2") {
			t.Errorf("%v", err)
		}
		if _, err := s.NewIncoming(shard); err == nil || !strings.Contains(err.Error(), "the store has shards 1 to 2") {
			t.Errorf("%v", err)
		}
	}
}

// TestImageOfADamagedShard: a shard whose log misses an entry, or has one that cannot be read, makes no image.
func TestImageOfADamagedShard(t *testing.T) {
	for _, index := range []uint64{1, 3, 5} {
		s := openStore(t, vfs.NewMem())
		big(t, s, 1, 5, 1)
		if err := s.db.Delete(logKey(nil, 1, index), pebble.Sync); err != nil {
			t.Fatal(err)
		}
		m, err := s.Image(1)
		if err != nil {
			t.Fatal(err)
		}
		err = m.Write(func([]byte) error { return nil })
		if !errors.Is(err, entry.ErrCorrupt) || !strings.Contains(err.Error(), fmt.Sprintf("index %d", index)) {
			t.Errorf("without index %d: %v", index, err)
		}
		if err := errors.Join(m.Close(), s.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
