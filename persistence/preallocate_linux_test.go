package persistence

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func TestSmallStoreReservesLittleDiskSpace(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(Options{Dir: dir, Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	for range 5 { // creates and recycles WAL files
		err = errors.Join(err, s.db.Set([]byte("~"), nil, pebble.Sync), s.db.Flush())
	}
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	names, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	var used int64
	for _, name := range names {
		var stat syscall.Stat_t
		if err := syscall.Stat(name, &stat); err != nil {
			t.Fatal(err)
		}
		used += stat.Blocks * 512
	}
	if len(names) == 0 || used > 40<<20 {
		t.Errorf("%d WAL files take %d MiB", len(names), used>>20)
	}
}
