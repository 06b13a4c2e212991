package archiver

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// partialAge is the age at which an unfinished file counts as left by a crash.
	partialAge = time.Hour
	// purgedFile records, by shard, up to which erasure the store was purged.
	purgedFile = "purged"
)

// collector frees what is no longer needed: segments, and deleted bytes in the store.
type collector struct {
	*Archiver
	localAt, sharedAt, purgedAt, polledAt int64
	// goal is the census in which all shards had finished the compaction goalID.
	goal   *census
	goalID uint64
}

func (c *collector) step(ctx context.Context) (busy bool) {
	c.periodically(ctx, &c.localAt, "collect local segments", c.collectLocal)
	c.periodically(ctx, &c.sharedAt, "access the archive", c.collectShared)
	c.periodically(ctx, &c.purgedAt, "purge deleted data", c.purge)
	if id := c.compacting(); id != 0 {
		return c.attempt(ctx, "compact", func() error { return c.compact(ctx, id) })
	}
	return c.writeColumns(ctx)
}

func (c *collector) periodically(ctx context.Context, last *int64, job string, run func(context.Context, bool) error) {
	if c.due(*last, c.cfg.CollectInterval) && c.attempt(ctx, job, func() error { return run(ctx, false) }) {
		*last = c.now()
	}
}

// unlisted returns the segments that no local replica needs, and the columnar copies without a segment.
func (a *Archiver) unlisted(ctx context.Context, prefix string, listed map[string]bool,
) (names, strays []string, err error) {
	objects, err := a.tiers.List(ctx, prefix)
	for _, o := range objects {
		if _, ok := layout.Parse(o.Name); ok && !listed[o.Name] {
			names = append(names, o.Name)
		}
	}
	return names, strayColumns(objects), err
}

// collectLocal deletes orphans, and the segments of replicas that have moved away.
func (c *collector) collectLocal(ctx context.Context, _ bool) error {
	if err := c.removePartial(c.cfg.Local); err != nil {
		return err
	}
	listed := c.listed()
	c.forgetColumns(listed)
	names, strays, err := c.unlisted(ctx, layout.Local+"/", listed)
	if err == nil {
		err = c.deleteColumns(ctx, strays)
	}
	if len(names) == 0 || err != nil {
		return err
	}
	all := c.census(ctx, names)
	if !all.complete() {
		return errWaiting
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return !all.decided(name) || !all.heldElsewhere(name, c.cfg.Node, every) ||
			slices.ContainsFunc(all.users[name], c.replicates)
	})
	listed = c.listed() // a replica may have arrived meanwhile
	return c.delete(ctx, slices.DeleteFunc(names, func(name string) bool { return listed[name] }))
}

// replicates reports whether this node has a replica of a shard. A learner may not list a new segment yet, although its
// promotion already relies on the copy.
func (c *collector) replicates(shard *peerv1.ReplicaInventory) bool {
	r := c.cfg.Replicas.Get(shard.GetStorage().GetShard())
	return r != nil && r.Status().ID != 0
}

// collectShared deletes the orphans that were written by the shards led here. When forced it covers all local
// replicas, so that a change of leaders leaves no shard out.
func (c *collector) collectShared(ctx context.Context, forced bool) error {
	if c.cfg.Shared == nil {
		return nil
	}
	// Even a node that leads nothing reports a wrong URL or credential.
	if _, err := c.cfg.Shared.List(ctx, c.namespace()+"/claims/"); err != nil {
		return err
	}
	if err := c.removePartial(c.cfg.Shared); err != nil {
		return err
	}
	var names []string
	listed := c.listed()
	for _, h := range c.histories() {
		if h.Leading || forced {
			some, strays, err := c.unlisted(ctx, layout.Prefix(c.namespace(), h.Shard), listed)
			if err == nil {
				err = c.deleteColumns(ctx, strays) // they are of no use to any copy of the data directory
			}
			if err != nil {
				return err
			}
			names = append(names, some...)
		}
	}
	if len(names) == 0 {
		return nil
	}
	all := c.census(ctx, names)
	if !all.complete() {
		return errWaiting
	}
	if names = slices.DeleteFunc(names, func(name string) bool { return !all.orphaned(name) }); len(names) == 0 {
		return nil
	}
	if err := c.renewClaim(ctx); err != nil {
		return err
	}
	return c.delete(ctx, names)
}

func (c *collector) removePartial(s archive.Store) error {
	if dir, ok := s.(*archive.Dir); ok {
		return dir.RemovePartial(time.UnixMicro(c.now()).Add(-partialAge))
	}
	return nil
}

// delete spares an orphan that replaced a missing segment before the store was rolled back.
func (c *collector) delete(ctx context.Context, names []string) (spared error) {
	absent := slices.DeleteFunc(c.segments(), func(s entry.Segment) bool { return c.copyOf(s.Name) != missing })
	for _, name := range names {
		if old, ok, err := c.replaced(ctx, name, absent); err != nil {
			return err
		} else if ok {
			if !c.isLost(old) { // it may still be repaired
				spared = errWaiting
			}
			continue
		}
		for _, object := range []string{layout.ColumnsOf(name), name} {
			err := c.tiers.Delete(ctx, object)
			if err != nil {
				return err
			}
		}
		c.setCopy(name, unknown)
		c.Collected.Add(1)
	}
	return spared
}

// replaced returns the segment, if any, of which an orphan is a later version.
func (c *collector) replaced(ctx context.Context, orphan string, segments []entry.Segment,
) (entry.Segment, bool, error) {
	name, _ := layout.Parse(orphan)
	segments = slices.DeleteFunc(slices.Clone(segments), func(s entry.Segment) bool {
		n, _ := layout.Parse(s.Name)
		return path.Dir(s.Name) != path.Dir(orphan) || n.Version >= name.Version
	})
	if len(segments) == 0 {
		return entry.Segment{}, false, nil
	}
	info, err := segment.Describe(ctx, c.tiers, orphan)
	if err != nil && !errors.Is(err, entry.ErrCorrupt) && !errors.Is(err, archive.ErrNotFound) {
		return entry.Segment{}, false, err
	}
	for _, s := range segments {
		if info.First <= s.Last && s.First <= info.Last {
			return s, true, nil
		}
	}
	return entry.Segment{}, false, nil
}

// purge removes the bytes of erased grains and of deleted replicas from the store's files.
func (c *collector) purge(ctx context.Context, forced bool) error {
	data, err := archive.ReadAll(ctx, c.cfg.Local, purgedFile)
	if err != nil && !errors.Is(err, archive.ErrNotFound) {
		return err
	}
	before, after := map[uint64]uint64{}, map[uint64]uint64{}
	_ = json.Unmarshal(data, &before) // without the record, the work is repeated
	maps.Copy(after, before)
	var shards []uint64
	for _, r := range c.cfg.Replicas.All() {
		through, known := before[r.Shard]
		switch h, ok := r.History(); {
		case ok && h.Truncated >= h.ErasedIntact():
			if after[r.Shard] = h.ErasedIntact(); after[r.Shard] > through {
				shards = append(shards, r.Shard)
			}
		case known && r.Status().ID == 0:
			delete(after, r.Shard)
			shards = append(shards, r.Shard)
		}
	}
	if forced {
		shards = nil // all
	}
	if forced || len(shards) > 0 {
		if err := c.cfg.Store.Purge(ctx, shards...); err != nil {
			return err
		}
	}
	if maps.Equal(before, after) {
		return nil
	}
	data, _ = json.Marshal(after) // integers cannot fail
	return archive.PutBytes(ctx, c.cfg.Local, purgedFile, data)
}
