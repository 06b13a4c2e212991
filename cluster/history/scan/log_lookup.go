package scan

import (
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/lru"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// logIndexCacheBytes holds one field of about a million events.
const logIndexCacheBytes = 16 << 20

// logIndexKey names the log by its revision, which is unique in the process.
type logIndexKey struct {
	revision uint64
	// subject has the types of events and the paths of the fields.
	subject string
}

var logIndexes = lru.New[logIndexKey, *logIndex](logIndexCacheBytes)

// logLookup reads the log above the floor for a page with equalities. It skips what a [logIndex] rules out, and adds
// what it reads beyond that index.
type logLookup struct {
	*page
	journal *JournalPage
	key     logIndexKey
	probes  []probe
	index   *logIndex
}

// readHistory fills a page from the sealed history, and then from the log.
func (p *page) readHistory(ctx context.Context, j *JournalPage) error {
	if p.selection() == nil || len(p.Columns.Equalities) == 0 {
		return p.readRows(ctx, j)
	}
	floor, err := j.Store.Floor(j.Shard)
	if err != nil {
		return err
	}
	if end := j.End; j.At.Index < floor.Index {
		j.End = min(end, floor.Index)
		err = p.readRows(ctx, j)
		if err != nil || j.At.Index < floor.Index {
			return err
		}
		j.End = end
	}
	return p.newLogLookup(j).read(ctx, floor.Index)
}

func (p *page) newLogLookup(j *JournalPage) *logLookup {
	l := &logLookup{page: p, journal: j, key: logIndexKey{revision: p.revision}}
	for _, e := range p.AppEvents {
		l.key.subject += fmt.Sprintf("%q%q%t", e.App, e.Type, e.Marks)
	}
	for _, e := range p.Columns.Equalities {
		l.key.subject += ";"
		for _, path := range e.Paths {
			l.key.subject += fmt.Sprintf("%q", path.Steps)
		}
		l.probes = append(l.probes, probe{columns.FingerprintOf(e), e.Integer})
	}
	l.index = logIndexes.Get(l.key)
	return l
}

func (l *logLookup) read(ctx context.Context, floor uint64) error {
	j := l.journal
	// Blocks are small, so they do not count as reads, and beside calls a page has as many as fit into one.
	for start := j.Bytes; j.hasRoom() && !l.full() && (j.Bytes-start < readBytes || !pace.Contended(ctx)); {
		var err error
		switch step := l.index.next(j.At, j.End, l.probes); {
		case !step.covered && j.At.Index == floor:
			l.index = &logIndex{start: floor, end: j.At}
		case !step.covered: // the floor or the revision has changed during the scan, or the index was evicted
			return j.Read(ctx, l.filter(), l.full, l.addEntry)
		case step.first != 0:
			if j.At.Index < step.first-1 {
				j.At.Index, j.At.Data = step.first-1, persistence.AnyData
			}
			err = j.readUpTo(ctx, step.last, l.filter(), l.addEntry)
		case j.At.Index < step.end.Index:
			j.At = step.end
		default:
			err = l.extend(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// extend reads from the end of the index.
func (l *logLookup) extend(ctx context.Context) error {
	j, from := l.journal, l.journal.At.Index
	var entries []logBlock
	j.reads++
	err := j.readUpTo(ctx, j.End, l.filter(), func(e *entry.Reader) error {
		b, err := l.describe(*e)
		if err != nil {
			return err
		}
		entries = append(entries, b)
		if !b.mayMatch(l.probes) {
			return nil
		}
		return l.addEntry(e)
	})
	if err != nil {
		return err
	}
	floor, err := j.Store.Floor(j.Shard)
	if err != nil || floor.Index > from { // the read may have come from a segment, without the blocks of other times
		l.index = nil
		return err
	}
	size := l.index.extend(floor.Index, from, j.At, entries)
	logIndexes.Put(l.key, l.index, int64(blockOverhead+size+len(l.key.subject)))
	return nil
}

// describe returns an entry as a block. It consumes a copy of the reader, and does not depend on the page's ranges.
func (l *logLookup) describe(e entry.Reader) (logBlock, error) {
	b := logBlock{first: e.Header.Index, last: e.Header.Index, bytes: e.Size(),
		fields: make([][]columns.Fingerprint, len(l.probes))}
	for r := &l.record; ; {
		more, err := e.NextOf(l.Name, r)
		if !more {
			return b, err
		}
		l.decoded++
		class := segment.SpanOf(r).Class
		if !slices.ContainsFunc(l.spans.appEvents, func(e taggedEvents) bool { return e.has(class) }) {
			continue
		}
		for i, equality := range l.Columns.Equalities {
			if r.Event == wire.RecheckMessage { // as in a copy
				b.fields[i] = append(b.fields[i], columns.AnyValue)
			} else {
				b.fields[i] = columns.AppendFingerprints(b.fields[i], wire.Event(r.Payload).JSON(), equality.Paths)
			}
		}
	}
}
