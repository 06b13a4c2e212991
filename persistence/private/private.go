// Package private keeps stored data from the other users of a machine, whatever the umask.
package private

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	fileMode fs.FileMode = 0o600
	dirMode  fs.FileMode = 0o700
	// shared are the permissions of the group and of all others.
	shared fs.FileMode = 0o077
)

// FS is the operating system's file system, but creates files and directories that only their owner can access.
var FS vfs.FS = ownerFS{vfs.Default}

type ownerFS struct{ vfs.FS }

func (o ownerFS) Unwrap() vfs.FS { return o.FS }

func (o ownerFS) MkdirAll(dir string, _ fs.FileMode) error { return o.FS.MkdirAll(dir, dirMode) }

// Create replaces an existing file instead of truncating it, because it may have hard links.
func (o ownerFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	err := createEmpty(name)
	for errors.Is(err, fs.ErrExist) {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		err = createEmpty(name)
	}
	if err != nil {
		return nil, err
	}
	return o.FS.OpenReadWrite(name, category)
}

func (o ownerFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if err := createEmpty(name); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return o.FS.OpenReadWrite(name, category, opts...)
}

func (o ownerFS) Lock(name string) (io.Closer, error) {
	if err := createEmpty(name); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return o.FS.Lock(name)
}

// createEmpty sets the mode at creation: a later chmod would not affect a reader that has already opened the file. It
// never opens an existing file, since closing that would release the process's lock on it.
func createEmpty(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return err
	}
	return f.Close()
}

// Restrict makes the entries of a directory that owns selects private, and the directory too if it has no others. It
// does not descend, because a private directory hides its content. It fails only if an entry stays accessible, so the
// directory may belong to another user, as the root of a mounted volume does.
func Restrict(dir string, owns func(name string) bool) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var failure error
	exclusive := true
	for _, e := range entries {
		switch {
		case !owns(e.Name()):
			exclusive = exclusive && e.Name() == "lost+found"
		case e.Type() != fs.ModeSymlink: // its target may be anything
			if err := restrict(filepath.Join(dir, e.Name())); err != nil {
				failure = err
			}
		}
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	// A sticky directory, such as /tmp, is meant for all users even while it is empty.
	if exclusive && info.Mode()&fs.ModeSticky == 0 && restrict(dir) == nil {
		return nil
	}
	return failure
}

func restrict(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Mode()&shared == 0 {
		return err
	}
	return os.Chmod(path, info.Mode()&^shared)
}
