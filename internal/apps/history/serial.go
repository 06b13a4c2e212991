package history

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/query/scan"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// serialScanner starts no goroutines.
type serialScanner struct{ grains *shardcall.Grains }

func (s serialScanner) Pages(ctx context.Context, r scan.Request) iter.Seq2[*scan.Page, error] {
	return func(yield func(*scan.Page, error) bool) {
		var unread []*scanv1.Cursor
		initial := routing.NewTable(s.grains.Table().Beginning())
		for shard := range uint64(initial.Len()) {
			first, last := initial.Range(shard + 1)
			unread = append(unread, &scanv1.Cursor{FirstHash: first, LastHash: last})
		}
		for len(unread) > 0 {
			page, err := scan.ReadPage(ctx, s.grains.Caller, r, unread[0])
			if !yield(page, err) || err != nil {
				return
			}
			unread[0] = page.Next
			if page.Done {
				unread = unread[1:]
			}
			if page.Rest != nil {
				unread = append(unread, page.Rest)
			}
		}
	}
}
