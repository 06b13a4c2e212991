package datadir

import (
	"errors"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// syncInterval bounds how far the watermark lags after a power cut, and how late an idle store notices a removed file.
const syncInterval = time.Second

// Tracker is a file system that updates the watermark after every fsync of a WAL or MANIFEST, before Pebble
// acknowledges the write. The update is a write to the page cache, which survives the death of the process.
type Tracker struct {
	vfs.FS
	dir   Dir
	guard *guard // nil on a simulated file system

	stop chan struct{}
	done sync.WaitGroup

	mu    sync.Mutex
	mark  watermark
	file  vfs.File // nil until Start: the previous watermark stays valid while Pebble recovers
	slot  int64
	dirty bool
	buf   [slotBytes]byte
}

// NewTracker wraps the file system of a directory that passed [Check]. If fatal is not nil, the directory must be on
// the operating system's file system, and fatal is called when a file in use is removed, replaced or truncated.
func NewTracker(d Dir, checked *Report, fatal func(error)) *Tracker {
	t := &Tracker{FS: d.FS, dir: d, stop: make(chan struct{})}
	t.mark.Manifests[0] = checked.manifest
	if fatal != nil {
		t.guard = newGuard(d, fatal)
	}
	return t
}

// Start begins to write the watermark. Call it once Pebble is open, before the first write.
func (t *Tracker) Start() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.dir.writeWatermark(&t.mark); err != nil {
		return err
	}
	f, err := t.FS.OpenReadWrite(t.dir.Join(WatermarkFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if t.file, err = t.guard.watch(t.dir.Join(WatermarkFile), f); err != nil {
		return err
	}
	if t.guard != nil {
		t.done.Go(t.run)
	}
	return nil
}

func (t *Tracker) run() {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for t.guard.checkAll() == nil {
		select {
		case <-t.stop:
			return
		case <-tick.C:
		}
		if err := t.sync(); err != nil {
			_ = t.guard.fail(err) // the next checkAll returns it
		}
	}
}

// sync makes the watermark durable without blocking commits.
func (t *Tracker) sync() error {
	t.mu.Lock()
	if !t.dirty {
		t.mu.Unlock()
		return nil
	}
	t.slot, t.dirty = (t.slot+1)%slots, false
	t.mu.Unlock()
	return t.file.SyncData()
}

// Close makes the watermark durable. Call it after closing Pebble.
func (t *Tracker) Close() error {
	close(t.stop)
	t.done.Wait()
	if t.file == nil {
		return nil
	}
	return errors.Join(t.sync(), t.file.Close())
}

func (t *Tracker) record(extents []extent, e extent) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	advance(extents, e)
	if t.file == nil {
		return nil
	}
	t.mark.Sequence++
	t.dirty = true
	_, err := t.file.WriteAt(t.mark.encode(t.buf[:]), t.slot*slotStride)
	return err
}

// Unwrap implements [vfs.FS].
func (t *Tracker) Unwrap() vfs.FS { return t.FS }

// Create implements [vfs.FS].
func (t *Tracker) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := t.FS.Create(path, category)
	if err != nil {
		return nil, err
	}
	return t.track(path, f)
}

// ReuseForWrite implements [vfs.FS].
func (t *Tracker) ReuseForWrite(old, path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := t.FS.ReuseForWrite(old, path, category)
	if err != nil {
		return nil, err
	}
	return t.track(path, f)
}

func (t *Tracker) track(path string, f vfs.File) (vfs.File, error) {
	kind, number := parseName(t.PathBase(path))
	extents := t.mark.WALs[:]
	if kind == manifestFile {
		extents = t.mark.Manifests[:]
		// Pebble creates the marker without syncing the directory first, so a power cut could keep the marker alone.
		if err := t.dir.sync(); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	} else if kind != walFile {
		return f, nil
	}
	f, err := t.guard.watch(path, f)
	if err != nil {
		return nil, err
	}
	return &trackedFile{File: f, tracker: t, extents: extents, written: extent{Number: number}}, nil
}

// trackedFile is a WAL or MANIFEST, which Pebble writes sequentially from one goroutine at a time.
type trackedFile struct {
	vfs.File
	tracker *Tracker
	extents []extent
	written extent
	err     error // sticky: a successful fsync after a failed one proves nothing
}

func (f *trackedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written.Length += int64(n)
	return n, err
}

func (f *trackedFile) Sync() error     { return f.afterSync(f.File.Sync()) }
func (f *trackedFile) SyncData() error { return f.afterSync(f.File.SyncData()) }

func (f *trackedFile) afterSync(err error) error {
	if f.err == nil {
		f.err = err
	}
	if f.err == nil {
		f.err = f.tracker.record(f.extents, f.written)
	}
	return f.err
}
