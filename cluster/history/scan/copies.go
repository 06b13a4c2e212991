package scan

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

var columnBytesRead, columnRowsRead atomic.Uint64

// ColumnRowsRead returns how many rows of columnar copies this process has decoded for scans.
func ColumnRowsRead() uint64 { return columnRowsRead.Load() }

// ColumnBytesRead returns how many bytes of columnar copies this process has decoded for scans.
func ColumnBytesRead() uint64 { return columnBytesRead.Load() }

// errNoCopy sends a page to the journal, which has the same rows.
var errNoCopy = errors.New("the segment has no usable columnar copy")

// selection returns nil unless columnar copies have all that the request needs.
func (r *Request) selection() *columns.Selection {
	s := &columns.Selection{Columns: r.Columns, EventFields: r.Fields, AllEventFields: !r.Project,
		RoutingFields: r.ValueFields}
	if r.Source != Events || r.Name != app.EntityKind || len(r.AppEvents) == 0 || !r.Details || !s.Covered() {
		return nil
	}
	return s
}

// readRows fills a page from columnar copies as far as it can, and then from the journal.
func (p *page) readRows(ctx context.Context, j *JournalPage) error {
	s := p.selection()
	for s != nil && j.hasRoom() && !p.full() {
		from, bytes, end := j.At.Index, j.Bytes, j.End
		err := j.Store.ReadSealed(j.Shard, from+1, p.Name, func(sealed *persistence.Sealed) error {
			end = min(end, sealed.Last)
			return p.readCopy(ctx, j, sealed, s)
		})
		if errors.Is(err, errNoCopy) { // the next segment may have one
			j.End, p.sieve = end, group.NewSieve(p.Sieve) // the old sieve may have counted rows that are read again
			break
		} else if err != nil {
			return err
		}
		if j.At.Index == from {
			break
		}
		j.reads++
		if j.Bytes > bytes && pace.Contended(ctx) {
			return nil
		}
	}
	return j.Read(ctx, p.filter(), p.full, p.addEntry)
}

// readCopy advances the page by whole groups.
func (p *page) readCopy(ctx context.Context, j *JournalPage, sealed *persistence.Sealed, s *columns.Selection) error {
	last := min(j.End, sealed.Last)
	advance := func(index uint64) {
		j.At = persistence.Place{Lineage: j.Shard, Index: min(index, last), Data: persistence.AnyData}
	}
	p.done = p.late(sealed.Segment.MinTime)
	if p.done || sealed.Segment.MaxTime < p.Time.From {
		advance(last)
		return nil
	}
	stale, err := sealed.HasReplacement(mayReplaceEvent)
	if err != nil || stale {
		return cmp.Or(err, errNoCopy)
	}
	lookups, err := lookupsOf(ctx, j.Store, sealed, s.Equalities)
	if err != nil {
		return errNoCopy
	}
	skip := func() {
		for i, l := range lookups {
			if through := l.Skip(j.At.Index, s.Equalities[i], p.wantsTable); through > j.At.Index {
				advance(through)
			}
		}
	}
	skip()
	if j.At.Index == last {
		return nil
	}
	if p.sieve != nil {
		s.Narrow = func(t *columns.Table) error { return p.narrow(ctx, t, j.At.Index, last, sealed) }
	}
	r, err := columns.Open(ctx, sealed.Objects, segment.Info(sealed.Segment))
	defer func() {
		j.Bytes += r.Bytes
		columnBytesRead.Add(uint64(r.Bytes))
		r.Close()
	}()
	if err != nil {
		return errNoCopy
	}
	for _, g := range r.Groups() {
		if g.Last <= j.At.Index {
			continue
		}
		tables, err := p.openTables(ctx, r, g, s)
		if err == nil {
			err = p.addTables(tables, j.At.Index, last, sealed)
		}
		if err != nil {
			return err
		}
		r.ReleaseTables()
		advance(g.Last)
		skip()
		if j.At.Index == last || p.full() || len(tables) > 0 && pace.Contended(ctx) {
			return nil
		}
	}
	advance(last)
	return nil
}

// mayReplaceEvent reports whether the original of a replacement may be in a columnar copy, which has only events.
// An event that is erased whole becomes an update like that of a backfill.
func mayReplaceEvent(r *entry.Record) bool {
	if r.Event != app.UpdateType {
		return wire.HoldsEvent(r.Event)
	}
	var update pb.Update
	err := update.UnmarshalVTUnsafe(r.Payload)
	return err != nil || update.Backfill
}

// openTables reads those of a group that may have wanted rows.
func (p *page) openTables(ctx context.Context, r *columns.Reader, g *scanv1.CopyGroup, s *columns.Selection,
) (tables []*columns.Table, _ error) {
	p.narrowed = p.narrowed[:0]
	for _, info := range g.Tables {
		if !p.wantsTable(info) {
			continue
		}
		t, err := r.Table(ctx, info, s)
		if err != nil {
			return nil, errNoCopy
		}
		if t != nil {
			tables = append(tables, t)
			columnRowsRead.Add(uint64(t.Len()))
		}
	}
	return tables, nil
}

// narrow applies the sieve to a table, of which the page reads the rows after one index and up to another.
func (p *page) narrow(ctx context.Context, t *columns.Table, after, last uint64, sealed *persistence.Sealed) error {
	var row Row
	narrowed, err := p.sieve.Narrow(ctx, t, func() bool {
		selected, _ := p.selectCopied(&row, t, sealed) // adding the row reports the error
		return selected && row.isAppliedEvent() && after < row.Position.Index && row.Position.Index <= last
	})
	if narrowed {
		p.narrowed = append(p.narrowed, t)
	}
	return err
}

func (p *page) wantsTable(t *scanv1.CopyTable) bool {
	message := app.EventType
	if t.Rechecks {
		message = app.RecheckType
	}
	span := segment.Span{Min: t.MinEventTime, Max: t.MaxEventTime, Class: segment.Class{Kind: p.spans.kind,
		Message: segment.TagOf(message), App: segment.TagOf(t.App), Type: segment.TagOf(t.Type), Mark: t.Marks}}
	return !p.late(t.MinTime) && t.MaxTime >= p.Time.From && p.spans.Wants(span, t.MinTime, t.MaxTime)
}

// addTables adds the rows after one index and up to another, in journal order unless they are grouped.
func (p *page) addTables(tables []*columns.Table, after, last uint64, sealed *persistence.Sealed) error {
	for _, t := range tables {
		bound := p.grouper != nil && p.grouper.Bind(t)
		if !bound {
			continue
		}
		err := p.groupTable(t, after, last, sealed)
		if err != nil {
			return err
		}
	}
	byPosition := func(a, b *columns.Table) int {
		x, y := a.Position(), b.Position()
		return cmp.Or(cmp.Compare(x.Index, y.Index), cmp.Compare(x.Ordinal, y.Ordinal))
	}
	for {
		tables = slices.DeleteFunc(tables, (*columns.Table).Done)
		if len(tables) == 0 {
			return nil
		}
		t := slices.MinFunc(tables, byPosition)
		if index := t.Position().Index; after < index && index <= last {
			err := p.addCopied(t, sealed)
			if err != nil {
				return err
			}
		}
		t.Next()
	}
}

func (p *page) addCopied(t *columns.Table, sealed *persistence.Sealed) error {
	var row Row
	selected, err := p.selectCopied(&row, t, sealed)
	if !selected {
		return err
	}
	err = assemble(&row, t)
	if slices.Contains(p.narrowed, t) || p.keeps(&row) {
		p.add(&row)
	}
	return err
}

// groupTable is [page.addTables] for a table that the grouper has bound. It assembles only the rows that it returns.
func (p *page) groupTable(t *columns.Table, after, last uint64, sealed *persistence.Sealed) error {
	defer p.grouper.Unbind()
	var row Row
	for ; !t.Done(); t.Next() {
		selected, err := p.selectCopied(&row, t, sealed)
		if err != nil {
			return err
		}
		if !selected || row.Position.Index <= after || row.Position.Index > last {
			continue
		}
		absorbed := p.absorb(&row)
		if absorbed {
			continue
		}
		err = assemble(&row, t)
		if err != nil {
			return err
		}
		appendRow(p.rows, &row)
	}
	return nil
}

// selectCopied reads a table's current row without its data and value, and reports whether the page wants it.
func (p *page) selectCopied(row *Row, t *columns.Table, sealed *persistence.Sealed) (bool, error) {
	r := t.Row()
	row.Key, row.Seq, row.Position = r.Key, r.Seq, r.Position
	row.Time, row.EventTime = r.Time, cmp.Or(r.EventTime, r.Time*1000)
	row.Type, row.Outcome = r.Event, outcomeOf(r.Type)
	if row.Outcome == 0 || !p.selects(row) || !p.hasGrain(persistence.GrainHash("", p.Name, r.Key)) {
		return false, nil
	}
	if sealed.ErasedThrough == nil {
		return true, nil
	}
	through, err := sealed.ErasedThrough(r.Key)
	return err == nil && r.Position.Index > through, err
}

func assemble(row *Row, t *columns.Table) (err error) {
	row.Data, err = t.Payload()
	row.Value = t.Value()
	return err
}
