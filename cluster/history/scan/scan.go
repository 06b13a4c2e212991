// Package scan reads states, events, replies and messages across shards. The leaders filter and project, as
// background work, and return pages.
//
// Invariant: a scan yields each selected row exactly once, also across splits and leader changes, or it fails.
package scan

import (
	"context"
	"iter"
	"sync/atomic"
)

var recordsRead atomic.Uint64

// RecordsRead returns how many journal records this process has decoded for scans, whether or not they were selected.
func RecordsRead() uint64 { return recordsRead.Load() }

// Scanner reads rows.
type Scanner interface {
	// Scan yields every selected row once, in batches that the caller may keep. A grain's rows come in journal order;
	// there is no other order. An error ends the sequence, and the rows before it are then incomplete. A batch may be
	// empty.
	Scan(ctx context.Context, r Request) iter.Seq2[[]Row, error]
}
