package persistence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/test/testkit"
)

// failures counts what a store reports.
type failures struct {
	slog.Handler
	background atomic.Int32
}

func (f *failures) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "background") {
		f.background.Add(1)
	}
	return nil
}

func (f *failures) Enabled(context.Context, slog.Level) bool { return true }

// TestDamageStopsCompactions: a table that cannot be rewritten is tried once, and named. What is whole is still read and
// written.
func TestDamageStopsCompactions(t *testing.T) {
	mem := vfs.NewMem()
	s := openStore(t, mem)
	write := func(s *Store, key, value string) {
		t.Helper()
		b := s.NewBatch()
		if err := b.Set([]byte(key), []byte(strings.Repeat(value, 3000)), nil); err != nil {
			t.Fatal(err)
		}
		if err := b.Commit(pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"~a", "~a1", "~a2", "~a3"} {
		write(s, key, "1")
	}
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
	damaged := ""
	for _, name := range names { // in order: the newest has the value
		if strings.HasSuffix(name, ".sst") {
			damaged = name
		}
	}
	flipInFile(t, mem, "data/"+damaged, 7000) // the first block has the identity of the store

	told := &failures{}
	s, err = Open(Options{Dir: "data", FS: mem, CacheBytes: 1 << 20, Logger: slog.New(told), Fatal: func(msg string) { t.Errorf("the store stops: %s", msg) }})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Damaged(); err != nil {
		t.Fatalf("before it was met: %v", err)
	}
	for range level0Compacts { // enough overlapping tables for a compaction, which has to read the corrupt one
		must(t, addSublevel(s, "~a"))
	}
	testkit.Eventually(t, "a compaction meets the corruption", func() bool { return s.Damaged() != nil })
	if err := s.Damaged(); !strings.Contains(err.Error(), damaged) || strings.Contains(err.Error(), "\n") {
		t.Errorf("the damage is in %s, told is: %v", damaged, err)
	}
	// Repair and shutdown need writes however deep L0 gets, and a manual compaction must not wait for the repair.
	done := make(chan error, 1)
	go func() {
		var err error
		for range 2 * level0Stalls {
			err = errors.Join(err, addSublevel(s, "~b"))
		}
		if failed := s.compactRange(t.Context(), []byte("~a"), []byte("~c")); !errors.Is(failed, entry.ErrCorrupt) {
			err = errors.Join(err, fmt.Errorf("manual compaction: %v", failed)) //nolint:errorlint // it may be nil
		}
		done <- err
	}()
	testkit.Eventually(t, "the writes end", func() bool { return len(done) > 0 })
	defer s.Close() // not earlier: it would hang with the writes
	must(t, <-done)
	if n := s.Metrics().Compact.FailedCount; n != 1 {
		t.Errorf("the compaction was tried %d times", n)
	}
	if n := told.background.Load(); n != 1 {
		t.Errorf("the operator was told %d times", n)
	}
	if v, err := s.get([]byte("~b")); err != nil || len(v) != 3000 {
		t.Errorf("what is whole is read as %d bytes, %v", len(v), err)
	}
}

// TestMergesThatGiveWay: a merge that begins anew, since an image was put in place, is no failure of which an operator is told.
func TestMergesThatGiveWay(t *testing.T) {
	var d damageFound
	if d.note(fmt.Errorf("compaction: %w", pebble.ErrCancelledCompaction)) || d.get() != nil {
		t.Error("it is told")
	}
	if !d.note(errors.New("no space left")) {
		t.Error("another failure is not told")
	}
}
