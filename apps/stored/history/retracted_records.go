package history

import (
	"context"

	"github.com/granary-dev/granary/cluster/history/group"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// SeparateRetracted keeps the records that may be retracted out of the groups of a scan, which starts at a journal
// time. It reports false if they are too many.
func (r *Reader) SeparateRetracted(ctx context.Context, g *scanv1.Grouping, from int64) (bool, error) {
	known := &r.retractions
	known.Lock()
	defer known.Unlock()
	err := r.checkRetractions(ctx)
	if err != nil || known.index == nil {
		return err == nil, err
	}
	err = r.extendIndex(ctx, max(1, from-deliveryLag))
	if err != nil || len(known.index.hashes) > group.MaxSeparate {
		return false, err
	}
	g.SeparateRecords, g.SeparateThrough = group.Filter(known.index.hashes), known.index.expiredBefore
	return true, nil
}
