package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

// Find returns the backup with an id, or the newest if id is empty.
func (r *Repository) Find(ctx context.Context, id string) (*Manifest, error) {
	backups, err := r.upTo(ctx, RestoreOptions{Backup: id})
	if err != nil {
		return nil, err
	}
	m := backups[len(backups)-1]
	if m.Version > clusterversion.Latest {
		return nil, fmt.Errorf("backup %s was written by a later version of Granary", m.ID)
	}
	return m, nil
}

// Division returns the split that made a shard.
func (r *Repository) Division(ctx context.Context, s *Shard) (d entry.Division, err error) {
	err = r.scan(ctx, s, max(s.SplitIndex, 1)-1, func(e segment.Entry) error {
		d, _ = entry.SplitIn(e.Data)
		return errStop
	})
	if err != nil && !errors.Is(err, errStop) {
		return d, err
	}
	if d.Shard != s.ID {
		return d, fmt.Errorf("%w: shard %d has no split at index %d", entry.ErrCorrupt, s.ID, s.SplitIndex)
	}
	return d, nil
}

// History calls fn with all data entries of a shard, including those from before its split.
func (r *Repository) History(ctx context.Context, m *Manifest, shard uint64, fn func(*entry.Reader) error) error {
	return r.entriesAfter(ctx, m, shard, Place{}, func(r *entry.Reader, _ bool) error { return fn(r) })
}
