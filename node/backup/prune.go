package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/persistence/archive"
)

// PruneOptions select the backups to delete. With none set, only objects that no backup needs are deleted.
type PruneOptions struct {
	// Keep spares that many of each cluster's newest backups, and Before those taken since. A backup is deleted only
	// if neither spares it, and never if it is its cluster's newest. One that lacks an object does not count as newer.
	Keep   int
	Before time.Time
	// Age, if positive, replaces Before and needs Now. A break between backups counts for at most half of it, so that
	// a gap in time does not delete them all.
	Age time.Duration
	// Now, unless zero, spares the backups that are dated in the future. They do not count as newer.
	Now time.Time
	// Backups are ids to delete in any case.
	Backups []string
	DryRun  bool
}

// Pruned is the result of [Repository.Prune].
type Pruned struct {
	Deleted []string `json:"deleted"`
	Kept    int      `json:"kept"`
	Objects int      `json:"objects"`
	Bytes   int64    `json:"bytes"`
	DryRun  bool     `json:"dryRun"`
	// Versioned means that the bucket keeps the deleted objects as noncurrent versions. A dry run does not set it.
	Versioned bool `json:"versioned,omitempty"`
}

// Prune deletes backups, and then the objects that no remaining backup needs.
func (r *Repository) Prune(ctx context.Context, o PruneOptions) (*Pruned, error) {
	if o.DryRun {
		p, _, err := r.planPrune(ctx, o)
		return p, err
	}
	lock, err := r.lock(ctx, "prune", "create")
	if err != nil {
		return nil, err
	}
	defer lock.Release(ctx)
	p, names, err := r.planPrune(ctx, o)
	if err != nil {
		return nil, err
	}
	p.Versioned = lock.Versioned
	r.begin("deleting objects", len(names))
	for _, name := range names {
		if err := lock.Check(); err != nil {
			return nil, err
		}
		if err := r.Store.Delete(ctx, name); err != nil {
			return nil, err
		}
		r.advance(1, 0)
	}
	if dir, ok := r.Store.(*archive.Dir); ok {
		err = dir.RemovePartial(time.Now().Add(-lockExpiry))
	}
	return p, err
}

// planPrune returns the objects to delete, manifests first so that an interruption leaves no incomplete backup.
func (r *Repository) planPrune(ctx context.Context, o PruneOptions) (p *Pruned, names []string, err error) {
	stored, err := r.sizes(ctx)
	if err != nil {
		return nil, nil, err
	}
	backups, damaged, err := r.List(ctx)
	if err != nil {
		return nil, nil, err
	}
	if len(stored)+len(backups)+len(damaged) == 0 { // probably a mistyped or unmounted location
		return nil, nil, r.noBackup("")
	}
	p = &Pruned{Deleted: []string{}, DryRun: o.DryRun}
	for _, d := range damaged {
		if !slices.Contains(o.Backups, d.Backups[0]) {
			return nil, nil, fmt.Errorf("cannot tell which objects backup %s needs: %w", d.Backups[0], d)
		}
		p.Deleted = append(p.Deleted, d.Backups[0])
	}
	unused := maps.Clone(stored)
	newer := map[string]int{} // kept, complete backups by cluster
	if o.Age > 0 {
		o.Before = o.ageCutoff(backups)
	}
	for _, m := range slices.Backward(backups) {
		if o.selects(m, newer[m.ClusterID]) {
			p.Deleted = append(p.Deleted, m.ID)
			continue
		}
		p.Kept++
		complete := true
		for name := range m.objects() {
			delete(unused, name)
			complete = complete && stored[name] > 0
		}
		if complete && !m.inFuture(o.Now) {
			newer[m.ClusterID]++
		}
	}
	for _, id := range o.Backups {
		if !slices.Contains(p.Deleted, id) {
			return nil, nil, r.noBackup(id)
		}
	}
	slices.Sort(p.Deleted)
	for _, id := range p.Deleted {
		names = append(names, manifestObject(id))
	}
	for _, size := range unused {
		p.Objects, p.Bytes = p.Objects+1, p.Bytes+size
	}
	return p, slices.AppendSeq(names, maps.Keys(unused)), nil
}

// ageCutoff returns the time before which backups are older than Age.
func (o PruneOptions) ageCutoff(backups []*Manifest) time.Time {
	at, left := o.Now, o.Age
	for _, m := range slices.Backward(backups) {
		if m.Time.After(at) {
			continue
		}
		if left -= min(at.Sub(m.Time), o.Age-o.Age/2); left <= 0 {
			return m.Time.Add(time.Nanosecond)
		}
		at = m.Time
	}
	return at
}

// inFuture reports whether a backup was dated by a clock that was ahead. It is false if now is zero.
func (m *Manifest) inFuture(now time.Time) bool { return !now.IsZero() && m.Time.Sub(now) > time.Hour }

func (o PruneOptions) selects(m *Manifest, newer int) bool {
	switch {
	case slices.Contains(o.Backups, m.ID):
		return true
	case newer < max(o.Keep, 1):
		return false
	case o.Before.IsZero():
		return o.Keep > 0
	}
	return m.Time.Before(o.Before)
}
