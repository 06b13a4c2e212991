package persistence

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// checkEvery is behind how many keys Check looks whether it is still wanted.
const checkEvery = 1024

// Check reads all that is stored of a shard, or of the meta group, and tells the first thing that cannot be read, such as a
// damaged block. What the bytes mean it does not look at.
func (s *Store) Check(ctx context.Context, shard uint64) error {
	if err := s.holds(shard); err != nil {
		return err
	}
	lower, upper := span(shard)
	it, err := s.db.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return fmt.Errorf("shard %d: %w", shard, damage(err))
	}
	n := 0
	for ok := it.First(); ok; ok = it.Next() {
		if _, err = it.ValueAndErr(); err != nil {
			break
		}
		if n++; n%checkEvery == 0 && ctx.Err() != nil {
			return errors.Join(ctx.Err(), it.Close())
		}
	}
	if e := it.Error(); err == nil {
		err = e
	}
	if e := it.Close(); err == nil {
		err = e
	}
	if err != nil {
		return fmt.Errorf("shard %d: %w", shard, damage(err))
	}
	return nil
}

// Mended forgets the damage that the store met, because what was damaged is not in use any more: it rewrites its tables again, and
// meets what is still there.
func (s *Store) Mended() { s.compactions.resume() }
