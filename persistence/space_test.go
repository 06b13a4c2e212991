package persistence

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/test/testkit"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addSublevel flushes a table that overlaps all earlier ones with the same key.
func addSublevel(s *Store, key string) error {
	return errors.Join(s.db.Set([]byte(key), bytes.Repeat([]byte("v"), 3000), pebble.NoSync), s.db.Flush())
}

func TestBorrowCountsConcurrentFiles(t *testing.T) {
	s, err := Open(Options{Dir: "data", FS: &disk{FS: vfs.NewMem(), free: 200 << 20}, CacheBytes: 1 << 20})
	must(t, err)
	defer s.Close()
	release, err := s.Borrow(100 << 20)
	must(t, err)
	if _, err := s.Borrow(37 << 20); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("a second file may leave less than a quarter of the reserve: %v", err)
	}
	release()
	_, err = s.Borrow(136 << 20)
	must(t, err)
}

func TestCompactionLeavesRoom(t *testing.T) {
	s, err := Open(Options{Dir: "data", FS: &disk{FS: vfs.NewMem(), free: 31 << 20}, Shards: 1, CacheBytes: 1 << 20})
	must(t, err)
	defer s.Close()
	must(t, addSublevel(s, string(key(1, 0xf0))))
	if err := s.Purge(t.Context()); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("a compaction used the last eighth of the reserve: %v", err)
	}
	if err := s.compactRange(t.Context(), key(1, 0), key(1, 0xff)); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("while compactions are paused: %v", err)
	}
	if n := s.Metrics().Compact.FailedCount; n != 1 {
		t.Errorf("the compaction was tried %d times", n)
	}
}

func TestOpenIgnoresRecycledWALs(t *testing.T) {
	d := &disk{FS: vfs.NewMem(), free: 17 << 20}
	s := openStore(t, d)
	for i := range 40 {
		must(t, s.db.Set(fmt.Append(nil, "~", i), make([]byte, 100<<10), pebble.Sync))
	}
	must(t, errors.Join(s.db.Flush(), s.Close()))
	must(t, openStore(t, d).Close())
}

func TestSnapshotOfExistingReplicaUsesReserve(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	big(t, source, 1, 3, 2)
	s := openStore(t, &disk{FS: vfs.NewMem(), free: 200 << 20})
	defer s.Close()
	if _, err := receive(s, 1, chunks(t, source, 1)); !errors.Is(err, ErrNoRoom) {
		t.Fatalf("a new replica used the reserve: %v", err)
	}
	big(t, s, 1, 1, 2)
	in, err := receive(s, 1, chunks(t, source, 1))
	must(t, err)
	must(t, in.Abort())
}

// slowCompactions holds compactions until release is closed.
type slowCompactions struct {
	vfs.FS
	started atomic.Bool
	release chan struct{}
}

func (fs *slowCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionCategory {
		fs.started.Store(true)
		<-fs.release
	}
	return fs.FS.Create(name, category)
}

func TestFlushesWaitForRunningCompaction(t *testing.T) {
	fs := &slowCompactions{FS: vfs.NewMem(), release: make(chan struct{})}
	s := openStore(t, fs)
	defer s.Close()
	for s.Metrics().Levels[0].Sublevels < level0Stalls {
		must(t, addSublevel(s, "~a"))
	}
	testkit.Eventually(t, "a compaction runs", fs.started.Load)
	done := make(chan error, 1)
	go func() { done <- addSublevel(s, "~a") }()
	select {
	case err := <-done:
		t.Error("L0 grew beyond its limit")
		done <- err
	case <-time.After(10 * stallPoll):
	}
	close(fs.release)
	must(t, <-done)
}
