package sql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"

	diskfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/granary-dev/granary/internal/writeback"
)

const (
	// keepFree is four times the reserve of a store, which may share the disk. A small disk keeps a quarter free.
	keepFree        = 1 << 30
	checkSpaceEvery = 16 << 20
	// A larger query leaves 15% free, because Kubernetes evicts pods at 10%. By default it may not use a tmpfs.
	largeQueryBytes = 4 << 30
)

// TempSpace counts the temporary bytes of one query against limits.sql-temp-space.
type TempSpace struct {
	Limit int64
	size  int64
	// unchecked counts the bytes since the free space was last read from disk, which only tests set.
	unchecked int64
	disk      diskfs.FS
}

// Reserve counts bytes against the limit. A negative number releases them.
func (t *TempSpace) Reserve(bytes int64) error {
	if t.size+bytes > t.Limit {
		return exceededSetting("sql-temp-space", "temporary file", mebibytes(t.Limit))
	}
	t.unchecked += max(0, bytes)
	if t.unchecked >= checkSpaceEvery {
		t.unchecked = 0
		err := t.checkSpace()
		if err != nil {
			return err
		}
	}
	t.size += bytes
	return nil
}

// checkSpace accepts a file system that does not report its space.
func (t *TempSpace) checkSpace() error {
	large := t.size > largeQueryBytes
	if large && t.Limit == DefaultTempBytes && isTmpfs(os.TempDir()) {
		return Exceeded("sql-temp-space", "the query needs over 4 GiB of temporary files, and the node's TMPDIR is in "+
			"memory; narrow the query, set TMPDIR to a disk, or change limits.sql-temp-space")
	}
	usage, err := cmp.Or(t.disk, diskfs.Default).GetDiskUsage(os.TempDir())
	keep := min(keepFree, usage.TotalBytes/4)
	if large {
		keep = max(keep, usage.TotalBytes*15/100)
	}
	if err == nil && usage.AvailBytes < keep {
		return Exceeded("TMPDIR", "only %d MiB are free in the node's TMPDIR; narrow the query, or set TMPDIR to a "+
			"directory with more space", usage.AvailBytes>>20)
	}
	return nil
}

// TempFileError explains the failure of a temporary file, and returns any other error unchanged.
func TempFileError(err error) error {
	if _, onDisk := errors.AsType[*fs.PathError](err); onDisk {
		return Exceeded("TMPDIR", "cannot write a temporary file: %v; check the node's TMPDIR", err)
	}
	return err
}

// tempFiles is the only file system that a statement sees. It opens no file by name.
type tempFiles struct {
	TempSpace
	name string
	fail func(error) error
}

var fileSystems atomic.Uint64

func newTempFiles(limit int64, fail func(error) error) *tempFiles {
	t := &tempFiles{name: fmt.Sprint("granary", fileSystems.Add(1)), TempSpace: TempSpace{Limit: limit}, fail: fail}
	vfs.Register(t.name, t)
	return t
}

func (t *tempFiles) unregister() { vfs.Unregister(t.name) }

// open connects to an empty database, which gets a file only when it outgrows its cache.
func (t *tempFiles) open(ctx context.Context, memory, cache int64) (*sqlite3.Conn, error) {
	uri := fmt.Sprintf("file:?vfs=%s&_pragma=cache_size(%d)&_pragma=journal_mode(off)", t.name, -cache>>10)
	conn, err := sqlite3.OpenContext(sqlite3.WithMaxMemory(ctx, memory), uri)
	if err == nil {
		conn.SetInterrupt(ctx)
	}
	return conn, err
}

func (t *tempFiles) Open(name string, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	if name != "" {
		return nil, 0, sqlite3.CANTOPEN
	}
	f, err := os.CreateTemp("", "granary-sql-")
	if err != nil {
		return nil, 0, t.fail(TempFileError(err))
	}
	// An unlinked file is private and does not outlive a crash. Windows refuses, so Close tries again.
	return &tempFile{File: writeback.New(f), all: t, linked: os.Remove(f.Name()) != nil}, flags, nil
}

func (t *tempFiles) reserve(bytes int64) error {
	if err := t.Reserve(bytes); err != nil {
		return t.fail(err)
	}
	return nil
}

func (*tempFiles) Delete(string, bool) error                   { return sqlite3.IOERR_DELETE }
func (*tempFiles) Access(string, vfs.AccessFlag) (bool, error) { return false, nil }
func (*tempFiles) FullPathname(name string) (string, error)    { return name, nil }

type tempFile struct {
	*writeback.File
	all    *tempFiles
	size   int64
	linked bool
}

func (f *tempFile) resize(size int64) error {
	err := f.all.reserve(size - f.size)
	if err == nil {
		f.size = size
	}
	return err
}

func (f *tempFile) WriteAt(b []byte, offset int64) (int, error) {
	if err := f.resize(max(f.size, offset+int64(len(b)))); err != nil {
		return 0, err
	}
	n, err := f.File.WriteAt(b, offset)
	if err != nil {
		err = f.all.fail(TempFileError(err))
	}
	return n, err
}

func (f *tempFile) Truncate(size int64) error {
	if err := f.resize(size); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *tempFile) Close() error {
	f.all.size, f.size = f.all.size-f.size, 0
	err := f.File.Close()
	if f.linked {
		_ = os.Remove(f.Name())
	}
	return err
}

func (f *tempFile) Size() (int64, error)                          { return f.size, nil }
func (*tempFile) Sync(vfs.SyncFlag) error                         { return nil }
func (*tempFile) Lock(vfs.LockLevel) error                        { return nil }
func (*tempFile) Unlock(vfs.LockLevel) error                      { return nil }
func (*tempFile) CheckReservedLock() (bool, error)                { return false, nil }
func (*tempFile) SectorSize() int                                 { return 4096 }
func (*tempFile) DeviceCharacteristics() vfs.DeviceCharacteristic { return 0 }
