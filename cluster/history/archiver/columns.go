package archiver

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
)

// The columnar copy of a segment lies beside it. No manifest lists it and no peer sends it: each holder of a local
// segment writes its own, and a shard's leader writes those in the shared archive. The collector does both the writing
// and the deleting, so that it never writes the copy of a segment that it has deleted.

const (
	// columnsPerStep bounds how many existing copies a step of the collector finds.
	columnsPerStep = 64
	// columnsBackoff is the pause after a failure, in units of [Policy.RetryInterval].
	columnsBackoff = 30
)

// columnsState is what a node knows of a segment's copy.
type columnsState struct {
	// size is 0 unless the copy is known to exist.
	size int64
	// suspected is set if a reader found it missing or corrupt.
	suspected bool
	failedAt  int64
}

func (a *Archiver) setColumns(name string, state columnsState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.columns[name] = state
}

// suspectColumns ignores the reads that precede a first copy.
func (a *Archiver) suspectColumns(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.columns[name].size > 0 {
		a.columns[name] = columnsState{suspected: true}
	}
}

// pendingColumns returns the segments whose copy this node must find or write, the newest of each shard first.
func (a *Archiver) pendingColumns() (pending []entry.Segment) {
	if a.cfg.WriteColumns == nil {
		return nil
	}
	histories := a.histories()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, h := range histories {
		for _, s := range slices.Backward(h.Segments) {
			if a.columns[s.Name].size == 0 && a.copies[s.Name] != missing && (h.Leading || layout.IsLocal(s.Name)) {
				pending = append(pending, s)
			}
		}
	}
	return pending
}

// writeColumns writes at most one copy, and reports whether others may be due. A failure is no problem of the node,
// because readers use the segment instead.
func (c *collector) writeColumns(ctx context.Context) (busy bool) {
	found := 0
	for _, s := range c.pendingColumns() {
		c.mu.Lock()
		state := c.columns[s.Name]
		c.mu.Unlock()
		if state.failedAt != 0 && !c.elapsed(state.failedAt, columnsBackoff*c.cfg.RetryInterval) {
			continue
		}
		o, err := c.tiers.Stat(ctx, layout.ColumnsOf(s.Name))
		absent := errors.Is(err, archive.ErrNotFound) || err == nil && (state.suspected || o.Size == 0)
		if absent {
			o.Size, err = c.writeCopy(ctx, s)
		}
		if err != nil {
			c.cfg.Logger.Debug("cannot write a columnar copy", "segment", s.Name, "error", err)
			c.setColumns(s.Name, columnsState{suspected: state.suspected, failedAt: c.now()})
			return !errors.Is(err, archive.ErrUnavailable) && !errors.Is(err, errWaiting)
		}
		c.setColumns(s.Name, columnsState{size: o.Size})
		found++
		if absent || found == columnsPerStep {
			return true
		}
	}
	return false
}

func (c *collector) writeCopy(ctx context.Context, s entry.Segment) (size int64, _ error) {
	if c.cfg.Store.Full() {
		return 0, errWaiting
	}
	err := c.cfg.Admit(ctx, false, int(s.Size))
	if err != nil {
		return 0, err
	}
	r, err := segment.Open(ctx, c.tiers, segment.Info(s), nil)
	if err != nil {
		return 0, err
	}
	data, err := c.cfg.WriteColumns(ctx, r)
	if err == nil {
		err = c.prepareCopy(ctx, s, len(data))
	}
	if err == nil {
		err = archive.PutBytes(ctx, c.tiers, layout.ColumnsOf(s.Name), data)
	}
	if err == nil && !c.listed()[s.Name] { // another node may have deleted the segment meanwhile
		err = c.tiers.Delete(ctx, layout.ColumnsOf(s.Name))
	}
	return int64(len(data)), err
}

// prepareCopy keeps a copy out of the disk's reserve, and out of an archive that another data directory has claimed.
func (c *collector) prepareCopy(ctx context.Context, s entry.Segment, size int) error {
	if !layout.IsLocal(s.Name) {
		return c.renewClaim(ctx)
	}
	free, total, reserve := c.cfg.Store.Space()
	if total != 0 && free < 2*reserve+uint64(size) {
		return errWaiting
	}
	return nil
}

// strayColumns returns the copies in a sorted listing whose segments are gone.
func strayColumns(objects []archive.Object) (names []string) {
	for i, o := range objects {
		if of, ok := layout.SegmentOf(o.Name); ok && (i == 0 || objects[i-1].Name != of) {
			names = append(names, o.Name)
		}
	}
	return names
}

func (c *collector) deleteColumns(ctx context.Context, names []string) error {
	for _, name := range names {
		err := c.tiers.Delete(ctx, name)
		if err != nil {
			return err
		}
		of, _ := layout.SegmentOf(name)
		c.setColumns(of, columnsState{})
	}
	return nil
}

// forgetColumns drops what is known of the segments that no local replica lists.
func (a *Archiver) forgetColumns(listed map[string]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.columns, func(name string, _ columnsState) bool { return !listed[name] })
}

// recheckColumns makes the collector look for every copy again.
func (a *Archiver) recheckColumns() {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.columns, func(_ string, state columnsState) bool { return !state.suspected })
}
