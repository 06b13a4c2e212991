package actors

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

const (
	// historyWindow is the least number of records read from the log at once, if the page has room.
	historyWindow = 64
	// historyBytes is the payload size after which a page ends.
	historyBytes = 2 << 20
)

// historyReader reads the committed records, past states and dead letters of grains. It never waits for the archive: it
// leaves an [archiveRead] in the read, and resumes when the driver passes that read in again.
type historyReader struct {
	*core
	replayer *replayer
	cache    *grainCache
}

// historyPage is a page of a grain's records in the making.
type historyPage struct {
	*History
	from, to uint64 // seqs that remain
	bytes    int
}

// page reads a page of a grain's records.
func (hr *historyReader) page(h *History) (*archiveRead, error) {
	h.Records, h.More, h.Lineage = nil, false, hr.index.Lineage()
	return hr.fillPage(&historyPage{History: h, from: max(h.From, 1), to: cmp.Or(h.To, math.MaxUint64)})
}

// fillPage adds records until the page is complete or needs the archive.
func (hr *historyReader) fillPage(p *historyPage) (*archiveRead, error) {
	grain := persistence.AppendGrain(nil, "", p.Kind.Name, p.Key)
	fail := func(err error) (*archiveRead, error) {
		return nil, failf(Corrupt, "%s/%s: %w", p.Kind.Name, p.Key, err)
	}
	head, err := hr.index.Heads.Get(grain)
	if err != nil {
		return fail(err)
	}
	f := folder{replayer: hr.replayer, kind: p.Kind, key: []byte(p.Key)}
	for p.to = min(p.to, head.Seq); p.hasRoom(); {
		w := p.next(historyWindow)
		_, above, err := hr.index.Snapshots.BySeq(grain, w.hi)
		if err != nil {
			return fail(err)
		}
		// Every walk starts at that snapshot, so one takes all it can.
		if p.NewestFirst || above.Index == 0 {
			w = p.next(p.Limit)
		} else {
			w = p.next(int(above.Seq - p.from + 1))
		}
		archived, err := f.walkLog(hr.replayer.walkStart(above, head), p.collect(w))
		if err != nil {
			return fail(err)
		}
		if archived == nil && uint64(len(w.records)) != w.hi-w.lo+1 {
			return fail(missingRecords(len(w.records), w.lo, w.hi))
		}
		if archived == nil || p.NewestFirst {
			hr.addRecords(p, w.ordered(p.NewestFirst))
		}
		if archived != nil && p.hasRoom() {
			a := &archivedPage{page: p, inLog: cmp.Or(w.oldest, head.Seq+1)}
			return &archiveRead{grain: archived, fetch: a.fetch, resume: a.resume}, nil
		}
	}
	p.More = p.from <= p.to
	return nil, nil
}

func missingRecords(found int, lo, hi uint64) error {
	return fmt.Errorf("%w: found only %d of records %d to %d", entry.ErrCorrupt, found, lo, hi)
}

func (p *historyPage) hasRoom() bool {
	return p.from <= p.to && len(p.Records) < p.Limit && p.bytes <= historyBytes && !p.More
}

// next returns the window of the next n records that the page can take.
func (p *historyPage) next(n int) *window {
	span := min(uint64(min(n, p.Limit-len(p.Records)))-1, p.to-p.from)
	if p.NewestFirst {
		return &window{lo: p.to - span, hi: p.to}
	}
	return &window{lo: p.from, hi: p.from + span}
}

// collect is w.visit, but narrows the window to the records that the page has bytes left for.
func (p *historyPage) collect(w *window) func(uint64, []entry.Record) bool {
	room := historyBytes - p.bytes
	return func(index uint64, records []entry.Record) bool {
		more := w.visit(index, records)
		if p.NewestFirst && w.bytes > room {
			w.lo = w.records[len(w.records)-1].Seq
			return false
		}
		for w.bytes > room && w.bytes-len(w.records[0].Payload) > room {
			w.bytes -= len(w.records[0].Payload)
			w.records[0] = HistoryRecord{} // releases its entry
			w.records, w.hi = w.records[1:], w.hi-1
		}
		return more
	}
}

func (hr *historyReader) addRecords(p *historyPage, records []HistoryRecord) {
	for _, r := range records {
		lineage := hr.index.Splits.LineageOf(r.Index)
		if len(p.Records) == 0 {
			p.Lineage = lineage
		}
		if p.More = lineage != p.Lineage; !p.hasRoom() { // a page has one lineage
			return
		}
		p.Records, p.bytes = append(p.Records, r), p.bytes+len(r.Payload)
		if p.NewestFirst {
			p.to = r.Seq - 1
		} else {
			p.from = r.Seq + 1
		}
	}
}

// window collects the records lo to hi during a backward walk.
type window struct {
	lo, hi  uint64
	records []HistoryRecord
	bytes   int    // of their payloads
	oldest  uint64 // every record before this seq is still to come; 0 before the first visit
}

func (w *window) visit(index uint64, records []entry.Record) bool {
	for i := range slices.Backward(records) {
		switch r := &records[i]; {
		case r.Type == entry.Snapshot:
			w.oldest = r.Seq + 1
		case r.Type.Numbered():
			if w.oldest = r.Seq; r.Seq >= w.lo && r.Seq <= w.hi {
				w.records, w.bytes = append(w.records, HistoryRecord{index, *r}), w.bytes+len(r.Payload)
			}
		}
	}
	return w.oldest == 0 || w.oldest > w.lo
}

func (w *window) ordered(newestFirst bool) []HistoryRecord {
	if !newestFirst {
		slices.Reverse(w.records)
	}
	return w.records
}

// archivedPage is the part of a page that comes from the archive.
type archivedPage struct {
	page  *historyPage
	inLog uint64 // the first seq above the floor

	records []HistoryRecord
	oldest  uint64 // the first seq that has not expired, if the page reaches below it
	gap     bool   // there are earlier records, before an abandoned segment
	late    bool   // the deadline cut the page short
}

func (a *archivedPage) fetch(ctx context.Context, g *persistence.ArchivedGrain) error {
	p := a.page
	want := p.next(p.Limit)
	runs, err := a.locate(ctx, g, want)
	if err != nil || a.oldest != 0 && !p.NewestFirst {
		return err
	}
	if !p.NewestFirst {
		slices.Reverse(runs)
	}
	for bytes := p.bytes; len(runs) > 0 && bytes <= historyBytes; runs = runs[1:] {
		w := window{lo: max(want.lo, runs[0].First), hi: min(want.hi, runs[0].First+runs[0].Count-1)}
		block, err := runs[0].Read(ctx)
		if err == nil {
			err = g.Visit(block, w.visit)
		}
		if err != nil {
			if a.late = ctx.Err() != nil && len(a.records) > 0; a.late {
				break
			}
			return err
		}
		if uint64(len(w.records)) != w.hi-w.lo+1 {
			return missingRecords(len(w.records), w.lo, w.hi)
		}
		for _, r := range w.ordered(p.NewestFirst) {
			a.records, bytes = append(a.records, r), bytes+len(r.Payload)
		}
	}
	return nil
}

// locate finds the runs of a window, newest first, and notes whether its start has expired. An ascending window ends
// before a gap.
func (a *archivedPage) locate(ctx context.Context, g *persistence.ArchivedGrain, w *window,
) (runs []persistence.ArchivedRun, err error) {
	next := min(w.hi, a.inLog-1)
	for run, err := range g.Runs(ctx, persistence.Moment{Seq: next, Time: math.MaxInt64}, false) {
		if err != nil {
			return nil, err
		}
		if run.Count == 0 {
			continue
		}
		if run.First > next {
			break
		}
		if end := run.First + run.Count - 1; end < next {
			if a.gap = a.page.NewestFirst || end < w.lo; a.gap {
				break
			}
			runs = nil
		}
		if runs, next = append(runs, run), run.First-1; next < w.lo {
			return runs, nil
		}
	}
	oldest, err := g.After(ctx, next)
	a.oldest = max(cmp.Or(oldest, a.inLog), next+1)
	return runs, err
}

func (a *archivedPage) resume(hr *historyReader) (*archiveRead, error) {
	p := a.page
	hr.addRecords(p, a.records)
	switch {
	case a.oldest == 0:
	case p.From == 0 && !a.gap && (p.NewestFirst || len(p.Records) == 0):
		p.from = a.oldest
	case len(p.Records) == 0:
		return nil, expiredBefore(p.Kind.Name, p.Key, a.oldest, a.gap)
	default:
		p.More = true // the next page reports the expiry
	}
	p.More = p.More || a.late
	return hr.fillPage(p)
}

// pastState computes a past state, or returns what it needs from the archive.
func (hr *historyReader) pastState(g *Get) (*archiveRead, error) {
	p, archived, err := hr.replayer.collectPast(g)
	switch {
	case err != nil:
		return nil, err
	case archived == nil:
		return nil, hr.replayer.replayPast(p)
	case hr.unchangedSince(p.moment, g):
		return nil, nil
	}
	resume := func(hr *historyReader) (*archiveRead, error) { return nil, hr.replayer.replayPast(p) }
	fetch := func(ctx context.Context, g *persistence.ArchivedGrain) error {
		_, err := fetchPasts(ctx, []archivedPast{{p, g}})
		return err
	}
	return &archiveRead{grain: archived, fetch: fetch, resume: resume}, nil
}

// unchangedSince answers with the present state if the grain has no record after the moment.
func (hr *historyReader) unchangedSince(m persistence.Moment, g *Get) bool {
	head, err := hr.index.Heads.Get(persistence.AppendGrain(nil, "", g.Kind.Name, g.Key))
	now := *g
	if err != nil || !m.Includes(head.Seq, head.Time) || hr.cache.getNow(&now) != nil || now.Position.Index != head.Last {
		return false
	}
	*g = now
	return true
}
