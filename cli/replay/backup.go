package replay

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/node/backup"
)

// Backup reads one backup of a repository.
type Backup struct {
	Repository *backup.Repository
	Manifest   *backup.Manifest
}

// Ranges implements [Source].
func (b Backup) Ranges(ctx context.Context, _ string, within Hashes) (ranges []Range, _ error) {
	shards := b.Manifest.Shards
	split := slices.DeleteFunc(slices.Clone(shards), func(s *backup.Shard) bool { return s.Parent == 0 })
	table := routing.NewTable(len(shards) - len(split))
	for _, s := range split {
		d, err := b.Repository.Division(ctx, s)
		if err != nil {
			return nil, err
		}
		table = table.Split(s.Parent, routing.Half{Shard: s.ID, Middle: d.Middle, Index: s.SplitIndex})
	}
	for _, s := range shards {
		first, last := table.Range(s.ID)
		if hashes, ok := within.clip(Hashes{first, last}); ok {
			ranges = append(ranges, Range{Shard: s.ID, Hashes: hashes, End: s.End.Index})
		}
	}
	return ranges, nil
}

// Read implements [Source].
func (b Backup) Read(ctx context.Context, _ string, r Range, fn func(*entry.Reader) error) (Coverage, error) {
	return Coverage{}, b.Repository.History(ctx, b.Manifest, r.Shard, fn)
}
