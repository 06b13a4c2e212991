// Package offline turns replicas into the first node of a new cluster, offline. It recovers from the loss of a quorum,
// and has the steps that this shares with restoring a backup.
//
// Invariant: afterwards no shard's inbox is ahead of the sender's journal, and no outbox is ahead of an inbox.
package offline

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
)

// NewStoreID returns the id for a rebuilt store. It is also the new cluster's namespace in a shared archive.
func NewStoreID() string {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	return hex.EncodeToString(id)
}

// Finish rewinds each outbox to the first send that its target lacks, and detaches the store from its cluster.
// shards are all shards in order, with their journals complete.
func Finish(ctx context.Context, store *persistence.Store, shards []persistence.Rebuild, storeID string) error {
	table := routing.NewTable(store.Identity().Shards)
	for _, s := range shards {
		if parent, index, ok := s.Splits.Parent(); ok {
			first, _ := s.Splits.Range()
			table = table.Split(parent, routing.Half{Shard: s.Lineage(), Middle: first, Index: index})
		}
	}
	for _, s := range shards {
		outbox, err := deliveredThrough(ctx, store, s, shards, table)
		if err == nil {
			err = s.Finish(outbox)
		}
		if err != nil {
			return fmt.Errorf("shard %d: %w", s.Lineage(), err)
		}
	}
	return store.Detach(storeID, len(shards))
}

func deliveredThrough(ctx context.Context, store *persistence.Store, s persistence.Rebuild,
	shards []persistence.Rebuild, table routing.Table,
) (uint64, error) {
	through, chain := s.Floor().Index, journal.Chain{Data: s.Floor().Data, LineageOf: s.Splits.LineageOf}
	if parent, split, ok := s.Splits.Parent(); ok && split >= through {
		if through, chain.Data = split, split; shards[parent-1].Outbox.Delivered() < split {
			return split, nil // makes the shard wait for its parent's earlier sends
		}
	}
	for e, err := range store.LogEntries(s.Lineage(), through) {
		if err != nil {
			return 0, err
		}
		for rec, err := range chain.Records(e) {
			if err != nil {
				return 0, err
			}
			for i, f := range rec.Effects {
				send := persistence.Mark{Index: e.GetIndex(), Ordinal: rec.Ordinal, Effect: uint32(i)}
				if f.Type == entry.Send && shards[table.ShardOf("", f.Kind, f.Key)-1].Inbox.Mark(s.Lineage()).Less(send) {
					return through, nil
				}
			}
		}
		if through = e.GetIndex(); ctx.Err() != nil {
			break
		}
	}
	return through, ctx.Err()
}
