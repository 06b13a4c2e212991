package scan

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	historyPage = 1000
	// firstHistoryPage is for a range of journal time, which may hold a single record.
	firstHistoryPage = 4
	// busyRecords is the length of a history from which segments' summaries find an app's recent events faster.
	busyRecords = 10_000
)

// grainScan reads one grain's events by their back pointers.
type grainScan struct {
	*Cluster
	request *Request
	kind    *grains.Definition
	hash    uint64
}

func (c *Cluster) scanGrain(ctx context.Context, r *Request, yield func([]Row, error) bool) {
	kind, ok := c.Catalog.Kind(r.Name)
	if !ok {
		yield(nil, answer.Invalid(answer.UnknownKind, "kind", "unknown kind %q", answer.Text(r.Name, 64)))
		return
	}
	g := grainScan{c, r, kind, persistence.GrainHash("", r.Name, r.Keys.From)}
	switch {
	case r.Time.From != 0:
		g.scanFrom(ctx, g.seek(ctx), yield)
	case slices.ContainsFunc(r.AppEvents, AppEvents.hasStart) && g.lastSeq(ctx) > busyRecords:
		c.scanRange(ctx, r, &scanv1.Cursor{FirstHash: g.hash, LastHash: g.hash}, yield, nil)
	default:
		g.scanFrom(ctx, 0, yield)
	}
}

func (e AppEvents) hasStart() bool { return e.EventTime.From != 0 }

// history reads a page. If its first records are missing, the result starts after them.
func (g grainScan) history(ctx context.Context, h actors.History) (*actors.History, error) {
	h.Kind, h.Key = g.kind, g.request.Keys.From
	for {
		read := &actors.Read{}
		err := g.Read(ctx, g.hash, func() *actors.Read {
			read = &actors.Read{History: new(h)}
			return read
		})
		if err == nil {
			recordsRead.Add(uint64(len(read.History.Records)))
			return read.History, nil
		}
		if answer.Of(err).Reason != answer.HistoryExpired || read.Oldest <= h.From {
			return nil, err
		}
		h.From = read.Oldest
	}
}

// lastSeq returns 0 after a failure, which the scan reports if it persists.
func (g grainScan) lastSeq(ctx context.Context) uint64 {
	h, err := g.history(ctx, actors.History{NewestFirst: true, Limit: 1})
	if err != nil || len(h.Records) == 0 {
		return 0
	}
	return h.Records[0].Seq
}

// seek returns a seq before which every record is earlier than the request's journal times, or 0.
func (g grainScan) seek(ctx context.Context) (from uint64) {
	for to := g.lastSeq(ctx); from+firstHistoryPage <= to; {
		middle := from + (to-from)/2
		h, err := g.history(ctx, actors.History{From: middle, Limit: 1})
		switch {
		case err != nil:
			return from
		case len(h.Records) > 0 && h.Records[0].Time < g.request.Time.From:
			from = h.Records[0].Seq + 1
		default:
			to = middle
		}
	}
	return from
}

func (g grainScan) scanFrom(ctx context.Context, from uint64, yield func([]Row, error) bool) {
	r, limit := g.request, historyPage
	if r.Time.To != 0 {
		limit = firstHistoryPage
	}
	for more := true; more; limit = min(2*limit, historyPage) {
		h, err := g.history(ctx, actors.History{From: from, Limit: limit})
		if err != nil {
			yield(nil, err)
			return
		}
		if len(h.Records) == 0 || h.Records[0].Seq > max(from, 1) {
			err = g.CheckGaps(ctx, *r, g.hash)
		}
		more = h.More
		var rows []Row
		for i := 0; err == nil && i < len(h.Records); i++ {
			record := &h.Records[i]
			rows, err = Extract(r, h.Lineage, record.Index, &record.Record, rows)
			from = record.Seq + 1
			more = more && !r.late(record.Time)
		}
		if !yield(rows, err) || err != nil {
			return
		}
	}
}
