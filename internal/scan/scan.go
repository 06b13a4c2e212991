// Package scan reads states, events, replies and messages across shards.
package scan

import (
	"context"
	"iter"
)

// Scanner reads rows.
type Scanner interface {
	// Scan yields every selected row once, in batches that the caller may keep. A grain's rows come in journal order;
	// there is no other order. An error ends the sequence, and the rows before it are then incomplete. A batch may be
	// empty.
	Scan(ctx context.Context, r Request) iter.Seq2[[]Row, error]
}
