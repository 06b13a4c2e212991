package persistence

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	flushCategory      vfs.DiskWriteCategory = "pebble-memtable-flush"
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

	// level0Stalls is the number of L0 sublevels at which flushes wait for compactions.
	level0Stalls = 5 * level0Compacts
	stallPoll    = 10 * time.Millisecond
	// spaceCheckBytes is how much a compaction writes between two checks of the free space.
	spaceCheckBytes = 1 << 20
)

// throttlingFS holds flushes back while L0 is too deep, and fails compactions before they fill the disk.
//
// Pebble's own L0 stall would never end while compactions are paused, and it blocks repair and Close too. This one
// lasts only while a compaction runs. It reaches writers through the limit on unflushed memtables.
type throttlingFS struct {
	vfs.FS
	compactions *compactionScheduler
	pacer       *tablePacer
	db          atomic.Pointer[pebble.DB] // nil until it is open
	room        func(bytes uint64) error
}

func (fs *throttlingFS) Unwrap() vfs.FS { return fs.FS }

func (fs *throttlingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	for category == flushCategory && fs.stalled() {
		time.Sleep(stallPoll)
	}
	f, err := fs.FS.Create(name, category)
	switch {
	case err != nil:
		return nil, err
	case category == compactionCategory:
		return &compactionFile{File: fs.pacer.wrap(newTableFile(f), category), fs: fs}, nil
	case category == flushCategory:
		return fs.pacer.wrap(newTableFile(f), category), nil
	}
	return f, nil
}

func (fs *throttlingFS) stalled() bool {
	db := fs.db.Load()
	return db != nil && fs.compactions.busy() && db.Metrics().Levels[0].Sublevels >= level0Stalls
}

type compactionFile struct {
	vfs.File
	fs      *throttlingFS
	allowed int // bytes until the next check
}

func (f *compactionFile) Write(p []byte) (int, error) {
	if f.allowed -= len(p); f.allowed < 0 {
		if err := f.fs.room(uint64(len(p))); err != nil {
			f.fs.compactions.awaitRoom(err)
			return 0, err
		}
		f.allowed = spaceCheckBytes
	}
	return f.File.Write(p)
}
