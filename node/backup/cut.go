package backup

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

// cut has, for each shard in order, the position of the first record that is not restored. A shard whose split is
// not restored has the zero position.
type cut []entry.Position

// has reports whether the cut contains a record.
func (c cut) has(p entry.Position) bool {
	return p.Lineage-1 < uint64(len(c)) && p.Less(c[p.Lineage-1])
}

// lower moves a shard's end down to p, and reports whether that changed it.
func (c cut) lower(p entry.Position) bool {
	changed := c.has(p)
	if changed {
		c[p.Lineage-1] = p
	}
	return changed
}

// findCut returns the latest cut up to a journal time that contains the send of each delivery and the split of each
// shard. entries scans a shard's journal after its checkpoint; fn ends the scan with errStop.
func findCut(shards []*Shard, until int64, entries func(shard uint64, fn func(*entry.Reader) error) error,
) (cut, error) {
	c := make(cut, len(shards))
	for i, s := range shards {
		c[i] = entry.Position{Lineage: s.ID, Index: s.End.Index + 1}
	}
	// The last send that each shard has from each other one. A shard is scanned again only if one of them is cut off.
	needs := make([]map[uint64]entry.Position, len(shards))
	apps := &revisions{shards: shards, until: until, entries: entries}
	for changed := true; changed; {
		changed = c.dropUnsplit(shards)
		for i, s := range shards {
			if c[i].IsZero() || needs[i] != nil && c.hasAll(needs[i]) {
				continue
			}
			changed, needs[i] = true, map[uint64]entry.Position{}
			err := entries(s.ID, func(r *entry.Reader) error { return c.admit(s.ID, r, until, apps, needs[i]) })
			if err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

func (c cut) hasAll(sends map[uint64]entry.Position) bool {
	for _, p := range sends {
		if !c.has(p) {
			return false
		}
	}
	return true
}

// admit notes the records that an entry depends on, or ends the shard at the first record that must stay out.
func (c cut) admit(shard uint64, r *entry.Reader, until int64, apps *revisions, needs map[uint64]entry.Position) error {
	for rec, err := range journal.Records(r) {
		if err != nil {
			return err
		}
		at := entry.Position{Lineage: shard, Index: r.Header.Index, Ordinal: rec.Ordinal}
		causes, err := causesOf(rec, apps)
		if err != nil {
			return err
		}
		if !c.has(at) || rec.Time > until || slices.ContainsFunc(causes, func(p entry.Position) bool { return !c.has(p) }) {
			c.lower(at)
			return errStop
		}
		for _, cause := range causes {
			if needs[cause.Lineage].Less(cause) {
				needs[cause.Lineage] = cause
			}
		}
	}
	return nil
}

// causesOf returns the positions that must be restored with a record.
func causesOf(rec *entry.Record, apps *revisions) ([]entry.Position, error) {
	observed, errObserved := queue.Observed(rec)
	ofApp, errApp := kinds.Observed(rec)
	version, errVersion := apps.observed(rec)
	sent, errSent := sentEventCauses(rec)
	causes := slices.DeleteFunc(append(ofApp, version, rec.Cause), entry.Position.IsZero)
	return slices.Concat(causes, observed, sent), cmp.Or(errObserved, errApp, errVersion, errSent)
}

// dropUnsplit removes the shards whose split is cut off. Shard ids have no gaps, so all later splits go too.
func (c cut) dropUnsplit(shards []*Shard) (changed bool) {
	dropping := false
	for _, s := range shards {
		split := entry.Position{Lineage: s.Parent, Index: s.SplitIndex}
		if dropping = dropping || s.Parent != 0 && !c.has(split); dropping {
			changed = c.lower(split) || changed
			changed = c.lower(entry.Position{Lineage: s.ID}) || changed
		}
	}
	return changed
}
