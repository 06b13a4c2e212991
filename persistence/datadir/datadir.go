// Package datadir detects the loss of synced data in a Pebble directory.
//
// Pebble treats a missing or short WAL or MANIFEST as the result of a crash and opens without the rest. A [Tracker]
// therefore records how far each of these files was synced, and [Check] compares the files with that watermark.
//
// Invariant: the watermark is written after the fsync it describes, so no crash leaves it ahead of the data.
package datadir

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// PebbleFormat is the on-disk format of every store. Raising it prevents a rollback to earlier releases.
const PebbleFormat = pebble.FormatValueSeparation

// Files that Granary keeps beside Pebble's.
const (
	// WatermarkFile records the synced length of the recent WALs and MANIFESTs.
	WatermarkFile = "WATERMARK"
	// IdentityFile is a copy of the store's identity that stays readable when the store is not. It is first written
	// after WatermarkFile, so it also shows that a watermark must exist.
	IdentityFile = "IDENTITY"
	// RejoinFile is the identity of a store that was set aside. It exists until the new store has joined the cluster.
	RejoinFile = "REJOIN"
)

// Dir is a data directory.
type Dir struct {
	FS   vfs.FS
	Path string
}

// Join returns the path of a file in the directory.
func (d Dir) Join(name string) string { return d.FS.PathJoin(d.Path, name) }

// ReadFile returns up to 1 MiB of a file.
func (d Dir) ReadFile(name string) ([]byte, error) {
	f, err := d.FS.Open(d.Join(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 1<<20))
}

// WriteFile replaces a file atomically and durably.
func (d Dir) WriteFile(name string, content io.Reader) error {
	temp := d.Join("tmp-" + name + ".new")
	f, err := d.FS.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	// Hide WriteTo: a vfs.File may modify the slice it is given.
	_, err = io.Copy(f, struct{ io.Reader }{content})
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := d.FS.Rename(temp, d.Join(name)); err != nil {
		return err
	}
	return d.sync()
}

func (d Dir) sync() error {
	f, err := d.FS.OpenDir(d.Path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
