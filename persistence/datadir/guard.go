package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// removalDelay lets a recursive removal finish, so that no file is restored into a directory that is being deleted.
const removalDelay = 200 * time.Millisecond

var errUnlinked = errors.New("was removed or replaced while the node was running")

// guard notices when an open file is no longer at its path. Writes and fsyncs of such a file still succeed.
type guard struct {
	dir   Dir
	lock  fs.FileInfo // identifies the directory
	fatal func(error)

	mu    sync.Mutex
	files map[*guardedFile]struct{}
	err   error
}

func newGuard(d Dir, fatal func(error)) *guard {
	lock, _ := os.Stat(d.Join(lockName)) // without it, nothing is restored
	return &guard{dir: d, lock: lock, fatal: fatal, files: map[*guardedFile]struct{}{}}
}

// watch guards a file until it is closed. A nil guard returns the file as it is.
func (g *guard) watch(path string, f vfs.File) (vfs.File, error) {
	if g == nil {
		return f, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	guarded := &guardedFile{File: f, guard: g, path: path, info: info}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.files[guarded] = struct{}{}
	return guarded, nil
}

func (g *guard) checkAll() error {
	g.mu.Lock()
	var err error
	for f := range g.files {
		if err == nil {
			err = f.check()
		}
	}
	g.mu.Unlock()
	return g.fail(err)
}

// fail reports the first error that is not nil as fatal, and returns it from then on.
func (g *guard) fail(err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err != nil || err == nil {
		return g.err
	}
	advice := "stop whatever changes the data directory, then run: granary verify --data-dir " + g.dir.Path
	if errors.Is(err, errUnlinked) && g.restore() {
		advice = "it was restored from its open descriptor: stop whatever changes the data directory and start again"
	}
	g.err = fmt.Errorf("%w; %s", err, advice)
	g.fatal(g.err)
	return g.err
}

// restore writes unlinked files back, because their descriptors may hold the only copy of acknowledged events.
func (g *guard) restore() bool {
	time.Sleep(removalDelay)
	if lock, err := os.Stat(g.dir.Join(lockName)); err != nil || !os.SameFile(lock, g.lock) {
		return false
	}
	if desc, err := pebble.Peek(g.dir.Path, g.dir.FS); err != nil || !desc.Exists {
		return false
	}
	for f := range g.files {
		if errors.Is(f.check(), errUnlinked) &&
			g.dir.WriteFile(filepath.Base(f.path), io.NewSectionReader(f, 0, math.MaxInt64)) != nil {
			return false
		}
	}
	return true
}

type guardedFile struct {
	vfs.File
	guard   *guard
	path    string
	info    fs.FileInfo
	written atomic.Int64
}

func (f *guardedFile) check() error {
	written := f.written.Load()
	info, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR), err == nil && !os.SameFile(info, f.info):
		return fmt.Errorf("%s %w", f.path, errUnlinked)
	case err == nil && info.Size() < written:
		return fmt.Errorf("%s was truncated to %d bytes while the node was running", f.path, info.Size())
	}
	return err
}

// Write checks first, because a write would extend a truncated file and hide the hole.
func (f *guardedFile) Write(p []byte) (int, error) {
	if err := f.guard.fail(f.check()); err != nil {
		return 0, err
	}
	n, err := f.File.Write(p)
	f.written.Add(int64(n))
	return n, err
}

func (f *guardedFile) Sync() error     { return f.afterSync(f.File.Sync()) }
func (f *guardedFile) SyncData() error { return f.afterSync(f.File.SyncData()) }

func (f *guardedFile) afterSync(err error) error {
	if err != nil {
		return err
	}
	return f.guard.fail(f.check())
}

func (f *guardedFile) Close() error {
	f.guard.mu.Lock()
	delete(f.guard.files, f)
	f.guard.mu.Unlock()
	return f.File.Close()
}
