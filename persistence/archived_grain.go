package persistence

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

// ArchivedGrain reads the part of a grain's history that lies below the floor. It uses only the archive, so it may run
// on any goroutine. Its results count only if [Archive.Outdated] is false afterwards.
type ArchivedGrain struct {
	store    *Store
	manifest Manifest
	kind     string
	key      []byte
	name     []byte
	newest   uint64 // index at which the search starts
	deleted  uint64 // records up to this index belong to a deleted grain of the same name

	shard    uint64
	redacted Erasure // the grain's pending redactions
}

// Grain returns a grain's history from the entry at an index backwards.
func (x *Archive) Grain(kind string, key []byte, index uint64) (*ArchivedGrain, error) {
	name := AppendGrain(nil, "", kind, key)
	deleted, err := x.erasures.Through(name)
	return &ArchivedGrain{x.store, x.Manifest(), kind, key, name, index, deleted, x.shard,
		x.erasures.redacted[string(name)]}, err
}

// Outdated reports whether a read of g, which ended with err, must start over: the grain may have been deleted since,
// or the read failed on a segment that has been replaced.
func (x *Archive) Outdated(g *ArchivedGrain, err error) bool {
	m := x.Manifest()
	deleted, lookup := x.erasures.Through(g.name)
	return lookup != nil || deleted != g.deleted || m.ErasedThrough != g.manifest.ErasedThrough ||
		superseded(err, m.Segments)
}

// Moment bounds a grain's history by seq and by journal time. Both bounds are inclusive.
type Moment struct {
	Seq  uint64
	Time int64
}

// Includes reports whether a record is at or before the moment.
func (m Moment) Includes(seq uint64, time int64) bool { return seq <= m.Seq && time <= m.Time }

// grainPart is a grain's index in one segment.
type grainPart struct {
	segment.Grain
	reader      *segment.Reader
	first, last uint64 // seqs; 0 without numbered records
	start       int64  // no numbered record is earlier
}

func (g *ArchivedGrain) part(ctx context.Context, i int) (p grainPart, err error) {
	if p.reader, err = g.store.openSegment(ctx, g.manifest.Segments[i]); err != nil {
		return p, err
	}
	p.Grain, _, err = p.reader.Grain(ctx, g.name)
	for n, run := range slices.Backward(p.Runs) {
		if run.Deleted {
			p.Runs, p.Previous = p.Runs[n+1:], 0
			break
		}
		if run.Count == 0 {
			continue
		}
		p.first, p.last = run.First, max(p.last, run.First+run.Count-1)
		p.start = p.reader.Blocks()[run.Block].MinTime
	}
	return p, err
}

// bridge returns the index of a back pointer, unless it lies in an abandoned segment. It then returns the end of the
// last earlier segment with records of the grain, or 0.
func (g *ArchivedGrain) bridge(ctx context.Context, index uint64) (uint64, error) {
	segments := g.manifest.Segments
	i := segmentAt(segments, index)
	if i < len(segments) && segments[i].First <= index {
		return index, nil
	}
	if _, ok := g.manifest.abandonedAt(index); !ok {
		return 0, fmt.Errorf("index %d: %w", index, errNoSegment)
	}
	for i--; i >= 0 && segments[i].Last > g.deleted; i-- {
		if p, err := g.part(ctx, i); err != nil || p.first != 0 {
			return segments[i].Last, err
		}
	}
	return 0, nil
}

// seek skips the segments in which the grain has only records after a moment. It returns the oldest of them, its first
// seq and the index of the record before that.
//
// Bisection is fast for a grain that is in most segments, and back pointers are for one that is in few. seek alternates
// between the two.
func (g *ArchivedGrain) seek(ctx context.Context, m Moment) (above int, seq, previous uint64, err error) {
	segments := g.manifest.Segments
	above, previous = len(segments), g.newest
	low := segmentAt(segments, g.deleted) // bisection stays above it, clear of a deleted grain's seqs
	for step, missed := 0, 0; previous != 0; step++ {
		if previous, err = g.bridge(ctx, previous); err != nil || previous == 0 {
			return above, seq, 0, err
		}
		high := segmentAt(segments, previous)
		if high >= above {
			break
		}
		i := high
		if step%2 == 1 {
			i = min((low+high)/2+1+missed, high)
		}
		p, err := g.part(ctx, i)
		switch {
		case i != high && errors.Is(err, entry.ErrCorrupt): // the grain may not need this segment
			missed++
		case err != nil:
			return 0, 0, 0, err
		case p.first != 0 && !m.Includes(p.first, p.start):
			above, seq, previous = i, p.first, p.Previous
		case i == high:
			return above, seq, previous, nil
		case p.first == 0:
			missed++
		default:
			low, missed = i, 0
		}
	}
	return above, seq, previous, nil
}

// ArchivedRun is a series of a grain's records in one block.
type ArchivedRun struct {
	// First is the seq of the first of Count numbered records. A run may also have only a snapshot.
	First, Count uint64

	reader *segment.Reader
	block  int
	needs  segment.Selection
}

// Runs yields the runs that may have records up to a moment, newest first. It ends where history starts or has expired,
// and skips abandoned segments.
// With snapshots, it also searches the segments that back pointers jump over. Without, its blocks may lack them.
func (g *ArchivedGrain) Runs(ctx context.Context, m Moment, snapshots bool) iter.Seq2[ArchivedRun, error] {
	return func(yield func(ArchivedRun, error) bool) {
		needs := segment.Selection{Kind: g.kind, NoSnapshots: !snapshots}
		above, _, previous, err := g.seek(ctx, m)
		if err == nil && snapshots && above < len(g.manifest.Segments) { // it may start with a snapshot
			var p grainPart
			if p, err = g.part(ctx, above); !p.yield(m, needs, yield) {
				return
			}
		}
		for err == nil && previous != 0 {
			if previous, err = g.bridge(ctx, previous); err != nil || previous == 0 {
				break
			}
			i := segmentAt(g.manifest.Segments, previous)
			if i >= above {
				return
			}
			var p, later grainPart
			p, err = g.part(ctx, i)
			if err == nil && snapshots && p.last <= m.Seq {
				later, err = g.snapshotAfter(ctx, p, i, above)
			}
			if err == nil && !(later.yield(m, needs, yield) && p.yield(m, needs, yield)) {
				return
			}
			above, previous = i, p.Previous
		}
		if err != nil {
			yield(ArchivedRun{}, err)
		}
	}
}

// snapshotAfter searches the segments between i and above for a snapshot of the last record in p, the part in i.
// The floor and version migrations take snapshots long after that record.
func (g *ArchivedGrain) snapshotAfter(ctx context.Context, p grainPart, i, above int) (grainPart, error) {
	covers := func(run segment.Run) bool { return run.Snapshot >= max(p.last, 1) }
	if slices.ContainsFunc(p.Runs, covers) {
		return grainPart{}, nil
	}
	for i++; i < above; i++ {
		if later, err := g.part(ctx, i); err != nil || slices.ContainsFunc(later.Runs, covers) {
			return later, err
		}
	}
	return grainPart{}, nil
}

func (p grainPart) yield(m Moment, needs segment.Selection, yield func(ArchivedRun, error) bool) bool {
	for _, run := range slices.Backward(p.Runs) {
		seq := run.First
		if run.Count == 0 {
			seq = run.Snapshot
		}
		time := p.reader.Blocks()[run.Block].MinTime
		if seq != 0 && m.Includes(seq, time) && !yield(ArchivedRun{run.First, run.Count, p.reader, run.Block, needs}, nil) {
			return false
		}
	}
	return true
}

// Oldest returns the seq of the oldest record that has not expired, or 0 if the archive has none.
func (g *ArchivedGrain) Oldest(ctx context.Context) (uint64, error) {
	_, seq, _, err := g.seek(ctx, Moment{})
	return seq, err
}

// After returns the seq of the first record after one that the archive lacks, or 0 if it has no later one.
func (g *ArchivedGrain) After(ctx context.Context, missing uint64) (uint64, error) {
	_, seq, _, err := g.seek(ctx, Moment{Seq: missing, Time: math.MaxInt64})
	return seq, err
}

// Abandoned reports whether the record with a seq was in an abandoned segment and may be as early as a journal time.
// The record before it is at the index previous.
func (g *ArchivedGrain) Abandoned(ctx context.Context, seq, previous uint64, time int64) (bool, error) {
	between := func(s entry.Segment) bool { return s.First > previous && s.MinTime <= time }
	if !slices.ContainsFunc(g.manifest.Abandoned(), between) {
		return false, nil
	}
	for run, err := range g.Runs(ctx, Moment{Seq: seq, Time: math.MaxInt64}, false) {
		if err != nil || run.Count > 0 {
			return seq >= run.First+run.Count, err
		}
	}
	return true, nil
}

// ArchivedBlock is a decoded block, in which several grains of a kind may be visited.
type ArchivedBlock struct {
	object      string
	number      int
	holds       segment.Selection
	entries     []segment.Entry
	directories []*entry.Directory // built on demand
}

// Index returns the first index of the run's block.
func (run ArchivedRun) Index() uint64 { return run.reader.Blocks()[run.block].First }

// Read decodes the run's block.
func (run ArchivedRun) Read(ctx context.Context) (*ArchivedBlock, error) {
	entries, err := run.reader.ReadBlock(ctx, run.block, run.needs)
	return &ArchivedBlock{run.reader.Info().Name, run.block, run.needs, entries,
		make([]*entry.Directory, len(entries))}, err
}

// Has reports whether a run lies in the block.
func (b *ArchivedBlock) Has(run ArchivedRun) bool {
	return run.block == b.number && run.reader.Info().Name == b.object && run.needs == b.holds
}

// Visit calls fn with the grain's records in each entry of a block, newest entry first, until it returns false. The
// records do not keep the block in memory.
func (g *ArchivedGrain) Visit(b *ArchivedBlock, fn func(index uint64, records []entry.Record) bool) (err error) {
	for i, e := range slices.Backward(b.entries) {
		if !e.HasRecords() || e.Index <= g.deleted {
			continue
		}
		if b.directories[i] == nil {
			if !bytes.Contains(e.Data, g.key) {
				continue
			}
			if b.directories[i], err = entry.NewDirectory(e.Data); err != nil {
				return err
			}
		}
		redact := func(r *entry.Record) error { return g.redacted.apply(g.store.db, g.shard, e.Index, r) }
		records, err := b.directories[i].Edited(redact).Records(nil, "", g.kind, g.key)
		if len(records) == 0 && err == nil {
			continue
		}
		if err := cmp.Or(err, detach(records)); err != nil || !fn(e.Index, records) {
			return err
		}
	}
	return nil
}

// detach moves records to memory of their own.
func detach(records []entry.Record) error {
	var b entry.Builder
	b.Reset(0)
	for i := range records {
		b.Append(&records[i])
	}
	r, err := entry.Open(b.Close(entry.Header{}))
	for i := 0; i < len(records) && err == nil; i++ {
		ordinal := records[i].Ordinal
		_, err = r.Next(&records[i])
		records[i].Ordinal = ordinal
	}
	return err
}
