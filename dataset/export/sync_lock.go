package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/lease"
)

const lockName = "_granary_lock"

func directoryOf(store archive.Store) (string, bool) {
	return strings.CutPrefix(store.String(), "file://")
}

// lockStore excludes other runs. A directory gets a file lock, which ends with a killed process.
func lockStore(ctx context.Context, store archive.Store) (_ archive.Store, unlock func(), _ error) {
	directory, local := directoryOf(store)
	if !local {
		l, err := lease.Acquire(ctx, store, lockName+"-", lockName+"-", "another export")
		return leasedStore{store, l}, func() { l.Release(ctx) }, err
	}
	err := os.MkdirAll(directory, 0o750)
	if err != nil {
		return nil, nil, err
	}
	lock, err := vfs.Default.Lock(filepath.Join(directory, lockName))
	if _, unwritable := errors.AsType[*fs.PathError](err); err != nil && !unwritable {
		err = fmt.Errorf("another export is running on %v, or it cannot be locked: %w", store, err)
	}
	return store, func() { lock.Close() }, err
}

// leasedStore refuses changes once its lease is lost.
type leasedStore struct {
	archive.Store
	lease *lease.Lease
}

func (s leasedStore) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	err := s.lease.Check()
	if err != nil {
		return err
	}
	return s.Store.Put(ctx, name, r, size)
}

func (s leasedStore) Delete(ctx context.Context, name string) error {
	err := s.lease.Check()
	if err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

// removePartialFiles deletes what a killed run has left in the directories of days, where no erasure would reach it.
func removePartialFiles(store archive.Store, key string) error {
	directory, local := directoryOf(store)
	if !local || key == "" {
		return nil
	}
	entries, err := os.ReadDir(directory)
	for _, e := range entries {
		own := strings.HasPrefix(e.Name(), key+"=") || e.Name() == movedDirectory
		if err == nil && e.IsDir() && own {
			err = archive.NewDir(vfs.Default, filepath.Join(directory, e.Name())).RemovePartial(time.Now())
		}
	}
	return err
}
