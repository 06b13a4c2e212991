package scan

import (
	"context"

	"github.com/granary-dev/granary/internal/entry"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Records reads the numbered records of one kind, in a range of hashes within one shard.
type Records struct {
	cluster *Cluster
	request *scanv1.PageRequest
}

// Records starts at the beginning of the journal, with the hashes from first on. Reads fail if the shard does not run
// the version, or if history has expired.
func (c *Cluster) Records(kind string, version uint32, first uint64) *Records {
	table := c.Router.Table()
	_, last := table.Range(table.Of(first))
	return &Records{c, &scanv1.PageRequest{Source: uint32(records), Name: kind, Version: version,
		Cursor: &scanv1.Cursor{FirstHash: first, LastHash: last}}}
}

// LastHash is the end of the range. A split or [Records.Narrow] lowers it.
func (r *Records) LastHash() uint64 { return r.request.Cursor.LastHash }

// Narrow lowers the end of the range.
func (r *Records) Narrow(last uint64) { r.request.Cursor.LastHash = min(last, r.LastHash()) }

// Next returns the next records, as an entry. Each has its own position in Cause, and no effect but a deferral. After
// the last page, the next call continues with what has been journaled since.
func (r *Records) Next(ctx context.Context) (_ *entry.Reader, last bool, _ error) {
	page, err := r.cluster.page(ctx, r.request)
	if err != nil {
		return nil, false, err
	}
	if r.request.Cursor = page.Next; page.Done {
		page.Next.End = 0
	}
	reader, err := entry.Open(page.Rows)
	return reader, page.Done, err
}
