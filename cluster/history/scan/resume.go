package scan

import (
	"context"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/pace"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Page is one step of a journal scan whose caller stores the cursors.
type Page struct {
	Rows []Row
	// Shard is the shard that was read.
	Shard uint64
	// Next continues the range, unless Done. Rest is the part of the range that another shard has, or nil.
	Next, Rest *scanv1.Cursor
	Done       bool
	// ExpiredBefore is not 0 if the page may lack records that expired or were abandoned. None was journaled after it.
	ExpiredBefore int64
}

// ReadPage reads the journal at a cursor, which it does not modify. It waits only through the caller's clock. The
// cursor's hashes must be within one initial shard.
func ReadPage(ctx context.Context, shards shardcall.Caller, r Request, cursor *scanv1.Cursor) (*Page, error) {
	defer pace.Resume(ctx) // the leader pays for the page
	return readPage(ctx, shards, &r, cursor)
}

func readPage(ctx context.Context, shards shardcall.Caller, r *Request, cursor *scanv1.Cursor) (*Page, error) {
	request, p := r.toProto(), &Page{}
	request.Cursor, request.ReportExpired = cursor, true
	request.Grouping = r.Grouping.wanted()
	request.Unpaced = pace.Overdue(ctx)
	err := shards.Retry(ctx, cursor.FirstHash, defaultRetry, func(shard uint64) error {
		page, err := pageMethod.OnShard(ctx, shards, shard, request)
		if err != nil {
			return err
		}
		*p = Page{Shard: shard, Next: page.Next, Rest: rest(cursor, page.Next), Done: page.Done,
			ExpiredBefore: page.ExpiredBefore}
		p.Rows, err = decodePage(request, page)
		return err
	})
	return p, err
}
