package export

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// File is a temporary file that gets its final name only when it is complete.
type File struct {
	*os.File
	path    string
	replace bool
}

// Create starts a file. Unless replace is set, Create and Commit fail with [fs.ErrExist] if the path exists.
func Create(path string, replace bool) (*File, error) {
	f := &File{path: path, replace: replace}
	mode, err := f.checkPath()
	if err != nil {
		return nil, err
	}
	temp := filepath.Join(filepath.Dir(path), ".granary-export-"+rand.Text())
	if f.File, err = os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode); err != nil {
		return nil, fmt.Errorf("cannot create %s: %w", path, errors.Unwrap(err))
	}
	return f, nil
}

// checkPath returns the permissions for the file, so that replacing a private file does not expose it.
func (f *File) checkPath() (fs.FileMode, error) {
	info, err := os.Lstat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return 0o666, nil
	case err != nil:
		return 0, err
	case !info.Mode().IsRegular():
		return 0, fmt.Errorf("%s is not a regular file", f.path)
	case !f.replace:
		return 0, fmt.Errorf("%s: %w", f.path, fs.ErrExist)
	}
	return info.Mode().Perm(), nil
}

// Commit gives the file its name.
func (f *File) Commit() error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	// A link never replaces a file, but some file systems have no links.
	if os.Link(f.Name(), f.path) == nil {
		return os.Remove(f.Name())
	}
	if _, err := f.checkPath(); err != nil {
		return err
	}
	return os.Rename(f.Name(), f.path)
}

// Discard removes the file unless it was committed.
func (f *File) Discard() {
	f.Close()
	os.Remove(f.Name())
}
