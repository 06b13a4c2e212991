package scan

import (
	"context"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/pace"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// The caller of a scan merges groups up to the first of these, and then starts again.
const mergedGroups, mergedBytes = 1 << 17, 24 << 20

// Grouping asks the leaders of one scan to group events. Its rows then have no order.
type Grouping struct {
	Spec *scanv1.Grouping
	// abandoned is set once the groups have proved too small to save work.
	abandoned atomic.Bool
}

// wanted returns the grouping for the next page, or nil.
func (g *Grouping) wanted() *scanv1.Grouping {
	if g == nil || g.abandoned.Load() {
		return nil
	}
	return g.Spec
}

// Merge combines the groups of a scan's pages. If there are too many, the rest of the scan is not grouped.
func (g *Grouping) Merge(ctx context.Context, pages iter.Seq2[[]Row, error]) iter.Seq2[[]Row, error] {
	return func(yield func([]Row, error) bool) {
		var m merger
		for rows, err := range pages {
			if !yield(m.add(ctx, rows), err) || err != nil {
				return
			}
			if len(m.set.Groups) < mergedGroups && m.set.Size+m.rows.Size() < mergedBytes {
				continue
			}
			if m.records < 2*int64(len(m.set.Groups)) {
				g.abandoned.Store(true)
			}
			if !m.flush(ctx, yield) {
				return
			}
			m = merger{}
		}
		m.flush(ctx, yield)
	}
}

// merger has a row for each group of its set.
type merger struct {
	set     group.Set
	rows    Buffer
	records int64
}

// add returns the rows that are in no group.
func (m *merger) add(ctx context.Context, rows []Row) (separate []Row) {
	if !slices.ContainsFunc(rows, func(row Row) bool { return row.Group != nil }) {
		return rows
	}
	for i := range rows {
		pace.Yield(ctx)
		g := rows[i].Group
		if g == nil {
			separate = append(separate, rows[i])
			continue
		}
		m.records += g.Count
		merged := m.set.Add(g.Key, g.Count, g.Totals)
		if !merged {
			m.rows.Add(&rows[i])
		}
	}
	return separate
}

func (m *merger) flush(ctx context.Context, yield func([]Row, error) bool) bool {
	groups := m.set.Groups
	for rows, err := range m.rows.Scan(ctx, Request{}) {
		for i := range rows {
			rows[i].Group = &groups[i]
		}
		groups = groups[len(rows):]
		if !yield(rows, err) || err != nil {
			return false
		}
	}
	return true
}

// Count returns the number of records that the row stands for.
func (r *Row) Count() int64 {
	if r.Group == nil {
		return 1
	}
	return r.Group.Count
}

// decodePage returns the rows of a page, with their groups.
func decodePage(request *scanv1.PageRequest, page *scanv1.Page) ([]Row, error) {
	rows, err := decodeRows(page.Rows)
	markRanked(request.Sieve.GetTop().GetGrouping(), rows)
	if err != nil || page.Groups == nil {
		return rows, err
	}
	groups, err := group.Decode(request.Grouping, page.Groups, len(rows))
	for i := range groups {
		rows[page.Groups.Rows[i]].Group = &groups[i]
	}
	return rows, err
}

// absorb reports whether an existing group has taken a row. If not, it must be the next row of the page.
func (p *page) absorb(row *Row) bool {
	return p.grouper != nil && row.isAppliedEvent() && p.grouper.Absorb(row.record(), p.rows.Len())
}

// keeps reports whether a row passes the sieve. It must then be added.
func (p *page) keeps(row *Row) bool {
	return p.sieve == nil || !row.isAppliedEvent() || p.sieve.Keeps(row.record())
}

func (r *Row) isAppliedEvent() bool { return r.Outcome == Applied && r.Type == app.EventType }

func (r *Row) record() *group.Record {
	return &group.Record{Key: r.Key, Seq: r.Seq, Time: r.Time, EventTime: r.EventTime, Data: r.Data, Value: r.Value}
}

// markRanked makes a group of each row that may have displaced others in a [scanv1.Top]. Like the first row of any
// group, it must not vanish if it is retracted during the scan.
func markRanked(spec *scanv1.Grouping, rows []Row) {
	if len(spec.GetSeparateRecords()) == 0 {
		return
	}
	g, single := group.New(spec), &group.Group{Count: 1}
	for i := range rows {
		if g != nil && !g.Separates(rows[i].record()) {
			rows[i].Group = single
		}
	}
}

// add appends a row to the page, unless a group takes it.
func (p *page) add(row *Row) {
	absorbed := p.absorb(row)
	if !absorbed {
		appendRow(p.rows, row)
	}
}
