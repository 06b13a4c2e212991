package persistence

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	walCategory vfs.DiskWriteCategory = "pebble-wal"
	// preallocateStep is how far a WAL file is filled with zeros ahead of its records.
	preallocateStep = 256 << 10
	// smallSync is the size from which on a sync gains too little to pay for writing its bytes twice.
	smallSync = preallocateStep / 8
)

var zeros [preallocateStep]byte

// preallocatingFS fills WAL files with zeros ahead of small writes. Their syncs then overwrite blocks and need not
// update the file's metadata, which takes about as long as the data. Pebble's preallocation does not save that update,
// and would reserve more than a memtable for each of up to seven files, even in an almost empty store.
type preallocatingFS struct{ vfs.FS }

func (fs preallocatingFS) Unwrap() vfs.FS { return fs.FS }

func (fs preallocatingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || category != walCategory {
		return f, err
	}
	return &preallocatingFile{File: f}, nil
}

func (fs preallocatingFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(old, name, category)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &preallocatingFile{File: f, filled: info.Size()}, nil
}

// preallocatingFile is written and synced by one goroutine at a time.
type preallocatingFile struct {
	vfs.File
	written, synced, filled int64
}

func (*preallocatingFile) Preallocate(int64, int64) error { return nil }

func (f *preallocatingFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += int64(n)
	return n, err
}

func (f *preallocatingFile) SyncData() error {
	if f.written > f.filled && f.written-f.synced < smallSync {
		_, _ = f.WriteAt(zeros[:], f.written) // best effort: the write of a record reports a full disk
		f.filled = f.written + preallocateStep
	}
	f.synced = f.written
	return f.File.SyncData()
}
