package persistence

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// paceRate is how many bytes a second a flush writes, and a compaction, while nobody waits for them. At full speed one takes a core and
// the disk for some tenths of a second or seconds, and all calls with them.
const paceRate = 20 << 20

// maxDepth is how many sublevels level 0 may have before compactions go on at full speed: twice as many as make one begin, and a fifth of
// those that make all writes wait.
const maxDepth = level0Compacts

// pace is the file system of a store that takes its time with flushes and compactions.
type pace struct {
	vfs.FS
	logs     *logs
	gather   int64        // bytes of a table in memory
	waited   atomic.Int32 // callers that wait for the store to be open or closed
	flushing atomic.Bool
	made     atomic.Int64 // log files that there were when the last flush began
	flush    *beat        // of the flush that is under way
	depth    func() int   // sublevels of level 0; set when the store is open, before waited is 0
}

// late tells whether the table in memory behind the one that is being written is half full or more: it must not be full before that is done.
func (p *pace) late() bool {
	return p.flushing.Load() && (p.logs.bytes.Load() > p.gather/2 || p.logs.made.Load() > p.made.Load())
}

// hurry lets flushes and compactions be written at full speed until what it returns is called.
func (s *Store) hurry() (over func()) {
	if s.pace == nil {
		return func() {}
	}
	s.pace.waited.Add(1)
	return func() { s.pace.waited.Add(-1) }
}

// events of Pebble that the pace goes by.
func (p *pace) events(l *pebble.EventListener) {
	l.FlushBegin = func(pebble.FlushInfo) {
		p.made.Store(p.logs.made.Load())
		p.flushing.Store(true)
		p.flush = &beat{free: time.Now()}
	}
	l.FlushEnd = func(pebble.FlushInfo) { p.flushing.Store(false) }
}

// Unwrap implements [vfs.FS].
func (p *pace) Unwrap() vfs.FS { return p.FS }

// Create implements [vfs.FS].
func (p *pace) Create(name string, what vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := p.FS.Create(name, what)
	if err != nil || p.waited.Load() > 0 {
		return f, err
	}
	if what == "pebble-memtable-flush" {
		f = &pacedFile{File: f, pace: p, from: p.flush}
	}
	if what == "pebble-compaction" && p.depth() < maxDepth {
		f = &pacedFile{File: f, pace: p, from: &beat{free: time.Now(), late: true}}
	}
	return f, nil
}

// beat says when a flush or a compaction may write more. Who sleeps wakes late where processors are scarce, and a flush makes up for that, over all
// its tables: if the next table in memory were full before it is done, Pebble would take and clear 64 MiB for another one while all commits
// wait (docs/adr/0018).
type beat struct {
	free time.Time
	late bool // time that was slept too long is not made up for
}

// pacedFile is a table that is written slowly.
type pacedFile struct {
	vfs.File
	pace *pace
	from *beat
}

// Write implements [vfs.File].
func (f *pacedFile) Write(data []byte) (int, error) {
	if f.pace.waited.Load() == 0 && !f.pace.late() {
		early := time.Until(f.from.free)
		if early > time.Millisecond { // the least that a timer is good for
			time.Sleep(early)
		}
		if f.from.late {
			f.from.free = f.from.free.Add(max(0, -early))
		}
		f.from.free = f.from.free.Add(time.Duration(len(data)) * time.Second / paceRate)
	}
	return f.File.Write(data)
}
