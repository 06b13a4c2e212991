package broker

import (
	"context"

	"github.com/granary-dev/granary/cluster/routing"
)

// MissedDeletion reports whether a tombstone may have been erased before the merge read it. Records that the merge has
// visited may then belong to a deleted grain. A new merge does not visit those.
func (m *Merge) MissedDeletion(ctx context.Context) (bool, error) {
	var advanced []uint64
	for i, known := range m.deletionsKnown {
		if m.cursors[i].Index > known.Index {
			advanced = append(advanced, uint64(i)+1)
		}
	}
	tails, err := m.broker.tails(ctx, advanced, routing.Filter{})
	if err != nil {
		return false, err
	}
	for i, shard := range advanced {
		if tails[i].ErasedTombstone > m.deletionsKnown[shard-1].Index {
			return true, nil
		}
		m.deletionsKnown[shard-1] = m.cursors[shard-1]
	}
	return false, nil
}

// trackDeletions gives each shard of a new round its point in deletionsKnown.
func (m *Merge) trackDeletions() {
	switch {
	case m.source.topic != nil: // no deletion of a grain removes a topic's messages
	case m.deletionsKnown != nil:
		m.deletionsKnown = withSplits(m.deletionsKnown, m.table)
	default: // reads hide the grains that were deleted before the first round
		for _, h := range m.heads {
			m.deletionsKnown = append(m.deletionsKnown, h.end)
		}
	}
}
