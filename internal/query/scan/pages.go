package scan

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/internal/cluster/shardcall"
)

// Pages reads the journals of all shards, one after the other. Unlike [Cluster.Scan], it reports missing history.
func (c *Cluster) Pages(ctx context.Context, r Request) iter.Seq2[*Page, error] {
	return func(yield func(*Page, error) bool) {
		if err := c.checkAt(r.At); err != nil {
			yield(nil, err)
			return
		}
		for cursors := c.shardCursors(); len(cursors) > 0; {
			page, err := ReadPage(ctx, shardcall.Caller{Router: c.Router}, r, cursors[0])
			if !yield(page, err) || err != nil {
				return
			}
			if cursors[0] = page.Next; page.Done {
				cursors = cursors[1:]
			}
			if page.Rest != nil {
				cursors = append(cursors, page.Rest)
			}
		}
	}
}
