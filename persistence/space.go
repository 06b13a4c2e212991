package persistence

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Work that frees space may use the reserve, but must leave this many eighths of it. Each step leaves more than the
// steps after it need, so that what is acknowledged or deleted can still be rewritten, truncated and compacted.
const (
	leftByRequests   = 3 // acknowledgements, deletions and settings
	leftByFiles      = 2 // segments and Raft snapshots
	leftByCompaction = 1 // floor snapshots and table compactions; the rest lets the store open again
)

// openingNeeds is what opening a store writes in addition to the content of its WALs.
const openingNeeds = 16 << 20

func (s *Store) eighths(n uint64) uint64 { return s.reserve / 8 * n }

// CheckSpace samples the free disk space for [Store.Full] and its relatives. Call it about once per second.
func (s *Store) CheckSpace() (free uint64, err error) {
	u, err := s.fs.GetDiskUsage(s.dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	s.free.Store(u.AvailBytes)
	s.claimed.Store(0)
	s.total.Store(u.TotalBytes)
	s.full.Store(u.AvailBytes < s.reserve)
	return u.AvailBytes, nil
}

// Space returns the free and total bytes of the disk as of the last [Store.CheckSpace], both 0 if unknown, and the
// reserve.
func (s *Store) Space() (free, total, reserve uint64) {
	return s.free.Load(), s.total.Load(), s.reserve
}

// Full reports whether the disk is down to its reserve, so that new events must be refused.
func (s *Store) Full() bool { return s.full.Load() }

// Exhausted reports whether even the requests that lead to free space must be refused.
func (s *Store) Exhausted() bool { return s.Full() && Exhausted(s.free.Load(), s.reserve) }

// Exhausted is [Store.Exhausted] for the disk of any node.
func Exhausted(free, reserve uint64) bool { return free < reserve/8*leftByRequests }

// CanRaiseFloor reports whether there is room for the snapshots that log truncation needs.
func (s *Store) CanRaiseFloor() bool {
	return !s.Full() || s.free.Load() >= s.eighths(leftByCompaction)
}

// Borrow claims room for a file, in the reserve if necessary, or returns an [ErrNoRoom]. Call release once the file is
// written.
func (s *Store) Borrow(bytes int64) (release func(), err error) {
	release = func() { s.borrowed.Add(-bytes) }
	if err := fits(s.fs, s.dir, uint64(s.borrowed.Add(bytes)), s.eighths(leftByFiles)); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// fits returns an [ErrNoRoom] unless writing bytes leaves keep bytes free.
func fits(fs vfs.FS, dir string, bytes, keep uint64) error {
	u, err := fs.GetDiskUsage(dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read free disk space: %w", err)
	}
	if u.AvailBytes < bytes+keep {
		return fmt.Errorf("%w: %d MiB are needed in addition to the reserve of %d MiB, but the disk of %s has %d MiB free",
			ErrNoRoom, (bytes+1<<20-1)>>20, keep>>20, dir, u.AvailBytes>>20)
	}
	return nil
}

// checkRoom refuses to open a store whose unflushed WALs do not fit in a table. Pebble would retry forever.
func checkRoom(d datadir.Dir, checked *datadir.Report) error {
	usage, err := d.FS.GetDiskUsage(d.Path)
	if need := openingNeeds + checked.Unflushed; err == nil && usage.AvailBytes < need {
		return fmt.Errorf("data directory %s: the disk has %d MiB free, "+
			"but replaying the write-ahead log needs %d MiB: free some space and start again; nothing was changed",
			d.Path, usage.AvailBytes>>20, (need+1<<20-1)>>20)
	}
	return nil
}

// Reclaim returns the space of WAL files and of truncated logs to the file system. Pebble does that only as new writes
// arrive, so call it periodically while the store is full.
func (s *Store) Reclaim(ctx context.Context) error {
	if s.Damaged() != nil {
		return nil
	}
	wal := s.db.Metrics().WAL
	// A flush may take almost all that is left, because it frees a WAL of the same size.
	if err := fits(s.fs, s.dir, wal.Size, s.reserve/32); err != nil {
		return err
	}
	if max(wal.Size, wal.PhysicalSize)+wal.ObsoletePhysicalSize > s.reserve/16 {
		if _, err := s.replaceWALs(ctx); err != nil {
			return err
		}
	}
	for shard := uint64(1); shard <= s.last.Load(); shard++ {
		if err := s.compactTruncated(ctx, shard); err != nil {
			return fmt.Errorf("shard %d: %w", shard, damage(err))
		}
	}
	return nil
}

// minReclaimBytes of truncated log are worth a compaction.
const minReclaimBytes = 64 << 10

func (s *Store) compactTruncated(ctx context.Context, shard uint64) error {
	truncated, err := s.Truncated(shard)
	if err != nil || truncated.Index == 0 {
		return err
	}
	first, last := logKey(nil, shard, 0), logKey(nil, shard, truncated.Index)
	if size, err := pebbledb.Unwrap(s.db).EstimateDiskUsage(first, last); err != nil || size < minReclaimBytes {
		return err
	}
	return s.compactRange(ctx, first, last)
}
