package scan

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/retention"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// checkGaps fails if an abandoned segment may have held rows of the scan. Unlike expiry, nobody expects that loss.
func (p *page) checkGaps(store *persistence.Store, shard uint64) error {
	m, err := store.Manifest(shard)
	if err != nil {
		return err
	}
	second := func(micros, later int64) string {
		return time.Unix(micros/1e6+later, 0).UTC().Format(time.RFC3339)
	}
	for _, gap := range m.Abandoned() {
		if gap.MaxTime != 0 && gap.MaxTime >= p.Time.From && !p.late(gap.MinTime) {
			return actors.Fail(actors.Expired, "the history of shard %d from %s to %s was lost with an abandoned segment; "+
				"select a range of time before or after it", shard, second(gap.MinTime, 0), second(gap.MaxTime, 1))
		}
	}
	return nil
}

// findExpired bounds the times of the kind's records after an index that have expired or were abandoned.
func (p *page) findExpired(store *persistence.Store, shard, after uint64) error {
	m, err := store.Manifest(shard)
	superseded := retention.Superseded(persistence.Filter{Kind: p.Name}).Stream
	through := max(m.Marks["kind/"+p.Name], m.Marks["stream/"+superseded])
	for name, last := range m.Marks { // apps expire separately
		group, ok := strings.CutPrefix(name, "kind/"+p.Name+"/")
		if shared := p.Keys.Intersect(Prefix(group)); ok && shared.From < shared.To {
			through = max(through, last)
		}
	}
	for _, s := range m.Segments {
		if after < through && s.First <= through {
			p.expiredBefore = max(p.expiredBefore, s.MaxTime)
		}
	}
	for _, gap := range m.Abandoned() {
		if after < gap.Last {
			p.expiredBefore = max(p.expiredBefore, gap.MaxTime)
		}
	}
	return err
}

// CheckGaps fails with HISTORY_EXPIRED if the shard that has a hash has abandoned a segment within the request's times.
func (c *Cluster) CheckGaps(ctx context.Context, r Request, hash uint64) error {
	r.Source = Events
	request := r.toProto()
	request.Cursor = &scanv1.Cursor{FirstHash: hash, LastHash: hash, Index: math.MaxUint64} // the page reads nothing
	_, err := c.page(ctx, request)
	return err
}
