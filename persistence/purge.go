package persistence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

const (
	// purgePasses bounds the compactions of a span. One is not enough if it only moves a table or meets a reader.
	purgePasses = 4
	// purgePolls and purgePoll bound the wait for Pebble to delete replaced files.
	purgePolls = 500
	purgePoll  = 10 * time.Millisecond
	// maxWALs is more than Pebble keeps, in use and for recycling.
	maxWALs = 16

	unusedKeyBytes = 4 << 10
)

// ErrPurgeBlocked means that a reader, such as a Raft snapshot or a backup, still holds deleted data. Try again later.
var ErrPurgeBlocked = errors.New("deleted data is still in use by a Raft snapshot or a backup")

// purgingFS can replace a WAL file instead of recycling it, which would keep its old content.
type purgingFS struct {
	vfs.FS
	purges atomic.Int32
}

func (fs *purgingFS) Unwrap() vfs.FS { return fs.FS }

func (fs *purgingFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if fs.purges.Load() == 0 {
		return fs.FS.ReuseForWrite(old, name, category)
	}
	if err := fs.Remove(old); err != nil {
		return nil, err
	}
	return fs.Create(name, category)
}

// Purge removes the deleted and overwritten data of some shards, or of all if none is named, from the store's tables,
// WAL files and MANIFEST. It rewrites all of their tables, and may run while the store is in use.
func (s *Store) Purge(ctx context.Context, shards ...uint64) error {
	resume := s.pacer.suspend()
	defer resume()
	if err := s.compactions.paused(); err != nil {
		return err
	}
	wals, err := s.replaceWALs(ctx)
	if err != nil {
		return err
	}
	for _, span := range s.purgeSpans(shards) {
		if err := s.compactShards(ctx, span[0], span[1]); err != nil {
			return damage(err)
		}
	}
	if err := s.rewriteVirtual(ctx); err != nil {
		return damage(err)
	}
	if err := s.replaceManifest(ctx); err != nil {
		return err
	}
	tables, err := s.files(".sst")
	if err != nil {
		return err
	}
	return s.awaitDeletion(ctx, append(tables, wals...))
}

// purgeSpans returns the ranges of shards to compact. One pass over everything is cheaper than many, but needs room
// for a copy of the store.
func (s *Store) purgeSpans(shards []uint64) (spans [][2]uint64) {
	last := s.last.Load()
	most := len(shards) == 0 || 2*uint64(len(shards)) >= last
	if most && fits(s.fs, s.dir, s.db.Metrics().DiskSpaceUsage(), s.reserve) == nil {
		return [][2]uint64{{1, last}}
	}
	for shard := uint64(1); shard <= last; shard++ {
		if len(shards) == 0 || slices.Contains(shards, shard) {
			spans = append(spans, [2]uint64{shard, shard})
		}
	}
	return spans
}

func (s *Store) files(suffix string) ([]string, error) {
	names, err := s.fs.List(s.dir)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) }), err
}

// replaceWALs rotates the WAL until Pebble has given up all current files. It returns those that still exist.
func (s *Store) replaceWALs(ctx context.Context) ([]string, error) {
	s.walFS.purges.Add(1)
	defer s.walFS.purges.Add(-1)
	if err := s.db.Flush(); err != nil { // also waits for a rotation that is already recycling a file
		return nil, err
	}
	old, err := s.files(".log")
	for i := 0; i < maxWALs && len(old) > 0 && err == nil; i++ {
		if err = errors.Join(ctx.Err(), s.db.Flush()); err == nil {
			old, err = s.existing(old)
		}
	}
	return old, err
}

func (s *Store) existing(names []string) ([]string, error) {
	all, err := s.fs.List(s.dir)
	slices.Sort(all)
	return slices.DeleteFunc(names, func(name string) bool {
		_, found := slices.BinarySearch(all, name)
		return !found
	}), err
}

// compact compacts a range of shards once. Pebble rewrites a table of the last level only if one above overlaps it, so
// this first deletes two keys that never exist.
func (s *Store) compact(ctx context.Context, first, last uint64) error {
	lower, upper := bigEndian(first), key(last, 0xff)
	if err := errors.Join(s.db.Delete(lower, pebble.NoSync), s.db.Delete(upper, pebble.NoSync)); err != nil {
		return err
	}
	return s.compactRange(ctx, lower, successor(upper))
}

// compactShards compacts a range of shards until the last level hides no deleted data.
func (s *Store) compactShards(ctx context.Context, first, last uint64) error {
	before, err := pebbledb.Unwrap(s.db).SSTables()
	if err != nil {
		return err
	}
	var newest pebble.SeqNum // later writes, such as those of compact, need no purge
	for _, t := range slices.Concat(before...) {
		newest = max(newest, t.LargestSeqNum)
	}
	for range purgePasses {
		if err := s.compact(ctx, first, last); err != nil {
			return err
		}
		levels, err := pebbledb.Unwrap(s.db).SSTables(pebble.WithProperties(),
			pebble.WithKeyRangeFilter(bigEndian(first), key(last, 0xff)))
		if err != nil {
			return err
		}
		clean := true
		for _, t := range levels[len(levels)-1] {
			if !t.Virtual && t.Properties.NumDeletions > 0 && t.SmallestSeqNum <= newest {
				clean, err = false, errors.Join(err, s.db.Delete(unusedKeyIn(t), pebble.NoSync))
			}
		}
		if clean || err != nil {
			return err
		}
	}
	return ErrPurgeBlocked
}

// rewriteVirtual rewrites the tables that are parts of a larger file. Such a file keeps what was excised from it, which
// may belong to any shard.
func (s *Store) rewriteVirtual(ctx context.Context) error {
	old, err := s.files(".sst")
	if err != nil {
		return err
	}
	for range 1 + purgePasses*len(old) {
		levels, err := pebbledb.Unwrap(s.db).SSTables()
		tables := slices.Concat(levels...)
		i := slices.IndexFunc(tables, func(t pebble.SSTableInfo) bool {
			return t.Virtual && slices.Contains(old, fileOf(t))
		})
		if err != nil || i < 0 {
			return err
		}
		hold := s.db.NewSnapshot() // or a level in between would drop the deletions of compact
		err = s.compact(ctx, shardOfKey(tables[i].Smallest), shardOfKey(tables[i].Largest))
		if err = errors.Join(err, hold.Close()); err != nil {
			return err
		}
	}
	return ErrPurgeBlocked
}

// unusedKeyIn returns a key between a table's bounds that is longer than any real one. Only within the bounds is a
// deletion sure to reach the table.
func unusedKeyIn(t pebble.SSTableInfo) []byte {
	first, last, n := t.Smallest.UserKey, t.Largest.UserKey, 0
	for n < len(first) && n < len(last) && first[n] == last[n] {
		n++
	}
	if n == len(first) {
		return slices.Concat(first, make([]byte, unusedKeyBytes))
	}
	return slices.Concat(first[:n+1], slices.Repeat([]byte{0xff}, unusedKeyBytes))
}

func fileOf(t pebble.SSTableInfo) string { return t.BackingSSTNum.String() + ".sst" }

// shardOfKey also takes a table boundary that is shorter than a shard id.
func shardOfKey(k pebble.InternalKey) uint64 {
	var id [8]byte
	copy(id[:], k.UserKey)
	return binary.BigEndian.Uint64(id[:])
}

// awaitDeletion waits until each of the files is deleted or is a live table.
func (s *Store) awaitDeletion(ctx context.Context, names []string) error {
	for range purgePolls {
		levels, err := pebbledb.Unwrap(s.db).SSTables()
		if err != nil {
			return err
		}
		live := map[string]bool{}
		for _, t := range slices.Concat(levels...) {
			live[fileOf(t)] = true
		}
		names, err = s.existing(slices.DeleteFunc(names, func(name string) bool { return live[name] }))
		if err = errors.Join(err, ctx.Err()); err != nil || len(names) == 0 {
			return err
		}
		time.Sleep(purgePoll)
	}
	return fmt.Errorf("file %s: %w", names[0], ErrPurgeBlocked)
}
