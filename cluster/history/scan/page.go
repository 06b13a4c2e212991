package scan

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// A page of the journal ends at the first of these.
	pageRows      = 8192
	pageBytes     = 1 << 20
	pageReadBytes = 8 << 20
	pageReads     = 64
	readBytes     = 512 << 10
	// groupedPageBytes replaces pageBytes, because each page repeats the groups of the last.
	groupedPageBytes = 2 << 20

	// ReadDiscount relates reading a byte to moving one, which is the unit of the background budget.
	ReadDiscount = 8
)

// builders are reused, because growing one allocates five times its size.
var builders = sync.Pool{New: func() any { return new(entry.Builder) }}

var pageMethod = shardcall.NewJob("granary.scan.v1/Page", func(m *scanv1.PageRequest) shardcall.Step[scanv1.Page] {
	p := &page{Request: requestOf(m), cursor: m.Cursor, limit: max(1, int(m.Limit)), version: m.Version,
		reportExpired: m.ReportExpired, unpaced: m.Unpaced, grouping: m.Grouping}
	p.spans = newSpanFilter(&p.Request)
	p.rows = builders.Get().(*entry.Builder)
	p.rows.Reset(0)
	return p.step
})

// JournalPage reads a bounded part of a shard's journal, in the background of a job.
type JournalPage struct {
	Store *persistence.Store
	// Shard is read after At, up to the index End. Read advances At.
	Shard, End uint64
	At         persistence.Place
	// Bytes counts what was read.
	Bytes int
	reads int
}

func (j *JournalPage) hasRoom() bool {
	return j.reads < pageReads && j.At.Index < j.End && j.Bytes < pageReadBytes
}

// Read passes entries to add until the range ends, the response is full or the page's bounds are reached. Beside
// calls, a page is a single read.
func (j *JournalPage) Read(
	ctx context.Context, filter persistence.Filter, full func() bool, add func(*entry.Reader) error,
) error {
	for j.hasRoom() && !full() {
		j.reads++
		err := j.readUpTo(ctx, j.End, filter, add)
		if err != nil || pace.Contended(ctx) {
			return err
		}
	}
	return nil
}

// readUpTo makes one read, which may end before the index.
func (j *JournalPage) readUpTo(ctx context.Context, last uint64, filter persistence.Filter,
	add func(*entry.Reader) error,
) error {
	entries, end, err := j.Store.ReadCommitted(ctx, j.Shard, j.At, last, readBytes, filter)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := add(e); err != nil {
			return &persistence.EntryError{Shard: j.Shard, Index: e.Header.Index, Err: err}
		}
		j.Bytes += e.Size()
	}
	j.At = end
	return nil
}

// page builds one response on a shard's leader.
type page struct {
	Request
	spans   *spanFilter
	cursor  *scanv1.Cursor
	limit   int
	version uint32
	unpaced bool
	// With reportExpired, missing history sets expiredBefore instead of failing the page.
	reportExpired bool
	expiredBefore int64

	begun  bool
	states *actors.StateScan
	read   int // bytes of journal that the budget has not been charged for
	rows   *entry.Builder
	done   bool
	// revision is that of the log when the page began.
	revision uint64

	// grouper is nil unless the page applies the grouping. groups is its result.
	grouping *scanv1.Grouping
	grouper  *group.Grouper
	groups   *scanv1.Groups
	// sieve may be nil. narrowed has the tables of the current group to which it has been applied.
	sieve    *group.Sieve
	narrowed []*columns.Table

	record           entry.Record
	extracted        []Row
	projected, value []byte
	decoded          uint64
}

func (p *page) step(s *actors.Shard) (*scanv1.Page, *actors.Background, error) {
	if p.cursor == nil {
		return nil, nil, actors.Fail(actors.LogicMissing, "the scan request has no cursor")
	}
	extent, err := s.Extent()
	if err == nil && p.version != 0 {
		err = s.RequireVersion(p.Name, p.version)
	}
	if err != nil {
		return nil, nil, err
	}
	c, first := p.cursor, !p.begun
	if c.FirstHash < extent.FirstHash || c.FirstHash > extent.LastHash || !first && c.LastHash > extent.LastHash {
		return nil, nil, actors.Fail(actors.Moved, "the shard was split")
	}
	p.begun, c.LastHash = true, min(c.LastHash, extent.LastHash)
	switch {
	case p.Source == States:
		if next, err := p.scanStates(s); next != nil || err != nil {
			return nil, next, err
		}
	case first:
		if c.End = cmp.Or(c.End, extent.Applied.Index); c.End > extent.Applied.Index {
			return nil, nil, actors.Fail(actors.OutOfRange, "the journal was rolled back during the scan")
		}
		shard := s.JournalEnd().Shard
		p.revision = extent.LogRevision
		read := func(ctx context.Context) error { return p.readJournal(ctx, extent.Store, shard) }
		return nil, &actors.Background{Run: read, Unpaced: p.unpaced}, nil
	case p.read > readBytes:
		defer func() { p.read = 0 }()
		return nil, &actors.Background{Cost: p.read / ReadDiscount}, nil
	}
	rows := p.rows.Close(entry.Header{})
	builders.Put(p.rows)
	p.rows = nil
	return &scanv1.Page{Rows: rows, Next: c, Done: p.done, ExpiredBefore: p.expiredBefore, Groups: p.groups}, nil, nil
}

func (p *page) scanStates(s *actors.Shard) (*actors.Background, error) {
	if p.states == nil {
		p.states = &actors.StateScan{Kind: p.Name, From: max(p.Keys.From, string(p.cursor.Key)), To: p.Keys.To, At: p.At,
			Limit: p.limit, Unpaced: p.unpaced, Project: func(state []byte) []byte { return p.project(nil, state) }}
	}
	if next, err := s.ScanStates(p.states); next != nil || err != nil {
		return next, err
	}
	for _, state := range p.states.States {
		row := Row{Key: []byte(state.Key), Seq: state.Seq, Time: state.Time, EventTime: state.Time * 1000, Data: state.State}
		if p.selects(&row) {
			appendRow(p.rows, &row)
		}
	}
	p.cursor.Key, p.done = []byte(p.states.Next), p.states.Next == ""
	return nil, nil
}

func (p *page) filter() persistence.Filter {
	f := persistence.Filter{Kind: p.Name, NotBefore: p.Time.From, Retained: p.Source != records, NoSnapshots: true}
	switch p.Source {
	case Messages:
		source := p.messageSource()
		f.Stream, f.Kind, f.Prefix = source.Stream, source.Kind, source.Prefix
	case Events: // a segment's index omits deferred replies
		f.Prefix, f.Spans = p.Keys.prefix(), p.spans
	}
	return f
}

func (p *page) full() bool {
	if g := p.grouper; g != nil {
		return p.done || p.rows.Len()-g.Len() >= pageRows || p.rows.Size()+g.Size() >= groupedPageBytes
	}
	return p.done || p.rows.Len() >= pageRows || p.rows.Size() >= pageBytes
}

func (p *page) readJournal(ctx context.Context, store *persistence.Store, shard uint64) error {
	c := p.cursor
	if c.Index == 0 && !p.reportExpired { // to fail before any rows are sent
		if err := p.checkGaps(store, shard); err != nil {
			return err
		}
	}
	j := JournalPage{Store: store, Shard: shard, End: c.End,
		At: persistence.Place{Lineage: shard, Index: c.Index, Data: c.Data}}
	p.grouper, p.sieve = group.New(p.grouping), group.NewSieve(p.Sieve)
	err := p.readHistory(ctx, &j)
	recordsRead.Add(p.decoded)
	if _, expired := errors.AsType[*persistence.ExpiredError](err); expired {
		return actors.Fail(actors.Expired, "some history of %s has expired", p.Name)
	} else if err != nil {
		return err
	}
	if p.grouper != nil {
		p.groups = p.grouper.Encode()
	}
	from := c.Index
	c.Index, c.Data, p.read = j.At.Index, j.At.Data, j.Bytes
	if p.done = p.done || c.Index >= c.End; p.reportExpired {
		return p.findExpired(store, shard, from)
	} else if p.done { // a segment may have been abandoned meanwhile
		return p.checkGaps(store, shard)
	}
	return nil
}

// late reports whether the scan ends before a journal time, which never decreases within a shard.
func (r *Request) late(time int64) bool {
	return r.At != 0 && time > r.At || r.Time.To != 0 && time >= r.Time.To
}

func (p *page) next(e *entry.Reader, r *entry.Record) (bool, error) {
	if p.Source == Messages {
		return e.Next(r)
	}
	return e.NextOf(p.Name, r)
}

// hasGrain matters after a split, because both halves have the earlier records.
func (p *page) hasGrain(hash uint64) bool {
	return p.cursor.FirstHash <= hash && hash <= p.cursor.LastHash
}

func (p *page) addEntry(e *entry.Reader) error {
	p.done = p.done || p.late(e.Header.TimeBase)
	for r := &p.record; ; {
		more, err := p.next(e, r)
		if !more {
			return err
		}
		p.decoded++
		if len(p.AppEvents) > 0 && !p.spans.Wants(segment.SpanOf(r), r.Time, r.Time) {
			continue
		}
		if !p.hasGrain(persistence.GrainHash(r.Tenant, r.Kind, r.Key)) {
			continue
		}
		if p.Source == records {
			p.addRecord(&e.Header, r)
			continue
		}
		if p.extracted, err = Extract(&p.Request, e.Header.Lineage, e.Header.Index, r, p.extracted[:0]); err != nil {
			return err
		}
		for i := range p.extracted {
			row := &p.extracted[i]
			if row.Type != "" || len(p.Fields) == 0 {
				p.projected = p.project(p.projected[:0], row.Data)
				row.Data = p.projected
			}
			if len(p.ValueFields) > 0 && row.Value != nil {
				p.value = p.projectValue(p.value[:0], row.Value)
				row.Value = p.value
			}
			if p.keeps(row) {
				p.add(row)
			}
		}
	}
}

// addRecord keeps what running a record again needs.
func (p *page) addRecord(h *entry.Header, r *entry.Record) {
	if !r.Type.Numbered() {
		return
	}
	kept := entry.Record{Type: r.Type, Kind: r.Kind, Key: r.Key, Seq: r.Seq, Time: r.Time, Event: r.Event,
		EventTime: r.EventTime, Sender: r.Sender, Payload: r.Payload,
		Cause: entry.Position{Lineage: h.Lineage, Index: h.Index, Ordinal: r.Ordinal}}
	if i := slices.IndexFunc(r.Effects, isDefer); i >= 0 {
		kept.Effects = r.Effects[i : i+1]
	}
	if value := r.Value(); value != nil {
		kept.Extensions = []entry.Extension{{ID: entry.ExtensionValue, Data: value}}
	}
	p.rows.Append(&kept)
}
