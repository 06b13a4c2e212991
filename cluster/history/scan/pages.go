package scan

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/pace"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Pages reads the journals of all shards. Unlike [Cluster.Scan], it reports missing history.
func (c *Cluster) Pages(ctx context.Context, r Request) iter.Seq2[*Page, error] {
	return func(yield func(*Page, error) bool) {
		if err := c.checkAt(r.At); err != nil {
			yield(nil, err)
			return
		}
		readShards(ctx, c, &r, c.rangePages, func(page *Page, err error) bool {
			pace.Resume(ctx) // the leader has paid for the page
			return yield(page, err)
		})
	}
}

func (c *Cluster) rangePages(
	ctx context.Context, r *Request, cursor *scanv1.Cursor, yield func(*Page, error) bool, fork func(*scanv1.Cursor),
) {
	for done := false; !done; {
		page, err := readPage(ctx, shardcall.Caller{Router: c.Router}, r, cursor)
		if err != nil {
			yield(nil, err)
			return
		}
		if page.Rest != nil {
			fork(page.Rest)
		}
		cursor, done = page.Next, page.Done
		if !yield(page, nil) {
			return
		}
	}
}

// Serial reads one shard after another, for background work. It starts no goroutines.
type Serial shardcall.Caller

// Pages is like [Cluster.Pages].
func (s Serial) Pages(ctx context.Context, r Request) iter.Seq2[*Page, error] {
	return func(yield func(*Page, error) bool) {
		for unread := r.cursors(s.Table()); len(unread) > 0; {
			page, err := ReadPage(ctx, shardcall.Caller(s), r, unread[0])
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
