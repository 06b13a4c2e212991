package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Put writes to a temporary file. Its name is unique among all processes that share the directory.
const partialPrefix = ".partial-"

var (
	processID = rand.Text()
	uploads   atomic.Uint64
)

// Dir is a [Store] with one file per object.
type Dir struct {
	fs   vfs.FS
	root string
}

// NewDir returns the store in a directory, which the first Put creates.
func NewDir(files vfs.FS, root string) *Dir { return &Dir{fs: files, root: files.PathJoin(root)} }

// String implements [Store].
func (d *Dir) String() string { return "file://" + d.root }

func (d *Dir) path(name string) string { return d.fs.PathJoin(d.root, name) }

func (d *Dir) check(ctx context.Context, name string) error {
	return cmp.Or(CheckName(name), Failure(d, name, ctx.Err()))
}

func (d *Dir) readFailure(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNotFound
	}
	return Failure(d, name, err)
}

// Put implements [Store].
func (d *Dir) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	if err := d.check(ctx, name); err != nil {
		return err
	}
	upload := NewUpload(r, size)
	err := d.write(d.path(name), upload)
	return cmp.Or(upload.Err(), Failure(d, name, err))
}

func (d *Dir) write(target string, r io.Reader) error {
	dir := d.fs.PathDir(target)
	if err := d.fs.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	partial := d.fs.PathJoin(dir, fmt.Sprintf("%s%s-%016x", partialPrefix, processID, uploads.Add(1)))
	f, err := d.fs.Create(partial, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, r); err == nil {
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err == nil {
		err = d.fs.Rename(partial, target)
	}
	if err != nil {
		_ = d.fs.Remove(partial) // RemovePartial tries again
		return err
	}
	return d.syncAncestors(dir)
}

// syncAncestors makes the path to a directory durable. Any part of it may be new, also through a concurrent Put.
func (d *Dir) syncAncestors(dir string) error {
	for inside := true; ; dir = d.fs.PathDir(dir) {
		// Directories above the store may be unreadable or on read-only mounts.
		if err := d.syncDir(dir); err != nil && (inside || errors.Is(err, syscall.EIO)) {
			return err
		}
		if inside = inside && dir != d.root; d.fs.PathDir(dir) == dir {
			return nil
		}
	}
}

func (d *Dir) syncDir(dir string) error {
	f, err := d.fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return cmp.Or(f.Sync(), f.Close())
}

// Get implements [Store].
func (d *Dir) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := d.check(ctx, name); err != nil {
		return nil, err
	}
	f, err := d.fs.Open(d.path(name))
	if err != nil {
		return nil, d.readFailure(name, err)
	}
	if length < 0 {
		length = math.MaxInt64 - offset
	}
	return Download{Store: d, Name: name, Body: io.NewSectionReader(f, offset, length), Closer: f}, nil
}

// Stat implements [Store].
func (d *Dir) Stat(ctx context.Context, name string) (Object, error) {
	if err := d.check(ctx, name); err != nil {
		return Object{}, err
	}
	info, err := d.fs.Stat(d.path(name))
	if err != nil || info.IsDir() {
		return Object{}, d.readFailure(name, cmp.Or(err, ErrNotFound))
	}
	return Object{Name: name, Size: info.Size(), Modified: info.ModTime()}, nil
}

// List implements [Store].
func (d *Dir) List(ctx context.Context, prefix string) ([]Object, error) {
	files, err := d.walk(nil, "", prefix)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, Failure(d, prefix, err)
	}
	files = slices.DeleteFunc(files, func(o Object) bool { return CheckName(o.Name) != nil })
	slices.SortFunc(files, func(a, b Object) int { return cmp.Compare(a.Name, b.Name) })
	return files, nil
}

// walk appends the files below dir whose names start with prefix.
func (d *Dir) walk(files []Object, dir, prefix string) ([]Object, error) {
	names, err := d.fs.List(d.path(dir))
	if ignoreMissing(err) != nil {
		return nil, err
	}
	slices.Sort(names) // keeps simulations deterministic
	for _, name := range names {
		name = path.Join(dir, name)
		matches := strings.HasPrefix(name, prefix)
		if !matches && !strings.HasPrefix(prefix, name+"/") {
			continue
		}
		info, err := d.fs.Stat(d.path(name))
		switch {
		case err != nil:
		case info.IsDir() && CheckName(name) == nil: // not lost+found, for example
			files, err = d.walk(files, name, prefix)
		case !info.IsDir() && matches:
			files = append(files, Object{Name: name, Size: info.Size(), Modified: info.ModTime()})
		}
		if ignoreMissing(err) != nil {
			return nil, err
		}
	}
	return files, nil
}

// Delete implements [Store].
func (d *Dir) Delete(ctx context.Context, name string) error {
	if err := d.check(ctx, name); err != nil {
		return err
	}
	return d.remove(name)
}

func (d *Dir) remove(name string) error {
	err := ignoreMissing(d.fs.Remove(d.path(name)))
	if err == nil {
		err = ignoreMissing(d.syncDir(d.fs.PathDir(d.path(name))))
	}
	return Failure(d, name, err)
}

// RemovePartial deletes the temporary files of interrupted uploads that were last written before a time.
func (d *Dir) RemovePartial(before time.Time) error {
	files, err := d.walk(nil, "", "")
	err = Failure(d, "", err)
	for _, f := range files {
		if strings.HasPrefix(path.Base(f.Name), partialPrefix) && f.Modified.Before(before) {
			err = errors.Join(err, d.remove(f.Name))
		}
	}
	return err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
