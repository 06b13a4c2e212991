package persistence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

const (
	// maxManifestBytes is small, because the MANIFEST grows with history and is read at every start.
	maxManifestBytes = 1 << 20
	// fillerShard is after every real shard, so that its tables overlap nothing.
	fillerShard = math.MaxUint64
	// maxFillers bounds the filler tables that exist at once.
	maxFillers = 64
)

// replaceManifest removes every MANIFEST that quotes the first or last key of a former table.
//
// Pebble has no call that starts a new one. It does so once the file is large and has recorded more added and removed
// tables than the store holds, so this adds and removes empty tables until then.
func (s *Store) replaceManifest(ctx context.Context) error {
	s.filling.Lock()
	defer s.filling.Unlock()
	old := s.manifest.Load()
	// A table's only key is quoted twice, as its first and its last.
	err := s.addAndRemoveTables(ctx, 1, maxManifestBytes/2)
	for tables := 1; err == nil && s.manifest.Load() == old; tables = min(2*tables, maxFillers) {
		err = errors.Join(ctx.Err(), s.addAndRemoveTables(ctx, tables, 0))
	}
	if err != nil {
		return fmt.Errorf("cannot replace the MANIFEST: %w", err)
	}
	return s.removeManifestsThrough(old)
}

// addAndRemoveTables uses tables that hold only a deletion, so that a crash in between leaves no key.
func (s *Store) addAndRemoveTables(ctx context.Context, tables, keyPadding int) (err error) {
	dir := s.fs.PathJoin(s.dir, incomingDir, "filler")
	if err := s.fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.fs.RemoveAll(dir)) }()
	paths := make([]string, tables)
	for i := range paths {
		paths[i] = s.fs.PathJoin(dir, fmt.Sprintf("%d.sst", i))
		unused := append(key(fillerShard, byte(i)), make([]byte, keyPadding)...)
		if err := s.writeDeletionTable(paths[i], unused); err != nil {
			return err
		}
	}
	if err := pebbledb.Unwrap(s.db).Ingest(ctx, paths); err != nil {
		return err
	}
	fillers := pebble.KeyRange{Start: key(fillerShard, 0), End: key(fillerShard, maxFillers)}
	return pebbledb.Unwrap(s.db).Excise(ctx, fillers)
}

func (s *Store) writeDeletionTable(path string, key []byte) error {
	f, err := s.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), tableOptions(s))
	return errors.Join(w.Delete(key), w.Close())
}

// removeManifestsThrough is needed because Pebble keeps the previous MANIFEST for debugging.
func (s *Store) removeManifestsThrough(last uint64) error {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		digits, isManifest := strings.CutPrefix(name, "MANIFEST-")
		number, err := strconv.ParseUint(digits, 10, 64)
		if !isManifest || err != nil || number > last {
			continue
		}
		if err := s.fs.Remove(s.fs.PathJoin(s.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
