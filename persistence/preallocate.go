package persistence

import "github.com/cockroachdb/pebble/v2/vfs"

const (
	walCategory     vfs.DiskWriteCategory = "pebble-wal"
	preallocateStep                       = 4 << 20
)

// preallocatingFS reserves disk space for WAL files in small steps. Pebble would reserve more than a full memtable for
// each of up to seven files, even in an almost empty store.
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
	return &preallocatingFile{File: f}, nil
}

type preallocatingFile struct {
	vfs.File
	written, reserved int64
}

func (*preallocatingFile) Preallocate(int64, int64) error { return nil }

func (f *preallocatingFile) Write(p []byte) (int, error) {
	for f.written += int64(len(p)); f.reserved < f.written; f.reserved += preallocateStep {
		_ = f.File.Preallocate(f.reserved, preallocateStep) // best effort, as in Pebble: the write reports a full disk
	}
	return f.File.Write(p)
}
