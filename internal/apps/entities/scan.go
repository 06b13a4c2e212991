package entities

import (
	"context"
	"iter"
	"math"

	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/query/scan"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// CursorAt returns the start of the journal for the hashes from one to the end of its shard.
func CursorAt(g *shardcall.Grains, hash uint64) *scanv1.Cursor {
	table := g.Table()
	_, last := table.Range(table.Of(hash))
	return &scanv1.Cursor{FirstHash: hash, LastHash: last}
}

// CursorAfter returns the cursor that follows a page, or nil after the last shard. After a split, it repeats some rows.
func CursorAfter(g *shardcall.Grains, page *scan.Page) *scanv1.Cursor {
	switch {
	case !page.Done:
		return page.Next
	case page.Next.LastHash < math.MaxUint64:
		return CursorAt(g, page.Next.LastHash+1)
	}
	return nil
}

// Scan yields the applied records of a request, one shard after another. It may repeat some.
func Scan(ctx context.Context, g *shardcall.Grains, req scan.Request) iter.Seq2[*scan.Row, error] {
	return func(yield func(*scan.Row, error) bool) {
		for cursor := CursorAt(g, 0); cursor != nil; {
			page, err := scan.ReadPage(ctx, g.Caller, req, cursor)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page.Rows {
				if page.Rows[i].Outcome == scan.Applied && !yield(&page.Rows[i], nil) {
					return
				}
			}
			cursor = CursorAfter(g, page)
		}
	}
}
