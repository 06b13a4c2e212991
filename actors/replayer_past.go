package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/dustin/go-humanize/english"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// past collects, during a backward walk, the snapshot and the turns that lead to a grain's state at a moment.
type past struct {
	get    *Get
	moment persistence.Moment

	last     HistoryRecord   // the last record up to the moment; its Seq is 0 until it is found
	turns    []HistoryRecord // newest first
	next     uint64          // seq of the record that the walk needs next
	snapshot HistoryRecord   // the newest one up to next, with the whole state as its payload
	complete bool
	oldest   uint64 // seq of the oldest record that remains, if the walk ends early
	inLog    uint64 // the first seq above the floor
	gap      bool   // the walk needs a record of an abandoned segment
	visited  int    // entries
}

// getPast computes a past state without the archive.
func (rp *replayer) getPast(g *Get) error {
	p, archived, err := rp.collectPast(g)
	switch {
	case err != nil:
		return err
	case archived != nil:
		return persistence.ErrBelowFloor
	}
	return rp.replayPast(p)
}

// collectPast walks the log. It also returns the archived history if the walk must continue there.
func (rp *replayer) collectPast(g *Get) (*past, *persistence.ArchivedGrain, error) {
	grain := persistence.AppendGrain(nil, "", g.Kind.Name, g.Key)
	f := folder{replayer: rp, kind: g.Kind, key: []byte(g.Key)}
	head, err := rp.index.Heads.Get(grain)
	if err != nil {
		return nil, nil, f.fail(err)
	}
	if g.AtSeq > head.Seq {
		return nil, nil, failf(OutOfRange, "%s/%s has %s; seq %d does not exist", g.Kind.Name, g.Key,
			english.Plural(int(head.Seq), "record", ""), g.AtSeq)
	}
	p := &past{get: g, next: cmp.Or(g.AtSeq, head.Seq), complete: head.Seq == 0, oldest: head.Seq + 1}
	p.moment = persistence.Moment{Seq: p.next, Time: math.MaxInt64}
	var below, above persistence.SnapshotPointer
	if g.AtSeq != 0 || head.Time <= g.AtTime {
		below, above, err = rp.index.Snapshots.BySeq(grain, p.next)
	} else {
		p.moment.Time = g.AtTime
		below, above, err = rp.index.Snapshots.ByTime(grain, g.AtTime)
	}
	if err == nil && below.Index != 0 {
		var state []byte
		p.snapshot.Record, state, err = persistence.ReadSnapshot(rp.index.Pins.GrainFetch(grain), below)
		p.snapshot.Index, p.snapshot.Payload = below.Index, state
	}
	if err != nil && !errors.Is(err, persistence.ErrBelowFloor) {
		return nil, nil, f.fail(err)
	}
	archived, err := f.walkLog(rp.walkStart(above, head), p.visit)
	if err == nil && archived == nil && !p.complete {
		err = fmt.Errorf("%w: record %d is missing", entry.ErrCorrupt, p.next)
	}
	if err != nil {
		return nil, nil, f.fail(err)
	}
	p.inLog = p.oldest
	return p, archived, nil
}

// visit takes the grain's records of one entry and reports whether the walk must go on. An entry may come twice.
func (p *past) visit(index uint64, records []entry.Record) bool {
	p.visited++
	for i := len(records) - 1; i >= 0 && !p.complete; i-- {
		r := &records[i]
		switch {
		case r.Type == entry.Snapshot:
			p.oldest = min(p.oldest, r.Seq+1)
			if r.Snapshot.Chunk == 1 && r.Seq <= p.next && r.Seq > p.snapshot.Seq && r.Time <= p.moment.Time {
				p.setSnapshot(index, records[i:])
			}
		case r.Type.Numbered():
			p.oldest = min(p.oldest, r.Seq)
			p.take(HistoryRecord{index, *r})
		}
		p.complete = p.next == 0 || p.last.Seq != 0 && p.next <= p.snapshot.Seq
	}
	return !p.complete
}

func (p *past) take(r HistoryRecord) {
	if r.Seq > p.next || r.Seq < p.next && (p.last.Seq != 0 || p.moment.Time == math.MaxInt64) {
		return // already seen, or after a gap
	}
	if p.next = r.Seq - 1; p.last.Seq == 0 && r.Time > p.moment.Time {
		return
	}
	if p.last.Seq == 0 {
		p.last = r
	}
	switch {
	case r.Seq <= p.snapshot.Seq:
	case r.Stateless():
		p.snapshot = HistoryRecord{Record: entry.Record{Seq: r.Seq}}
	case r.Type != entry.DeadLetter: // a suspended grain has any number of them
		p.turns = append(p.turns, r)
	}
}

// setSnapshot joins the chunks at the start of records. replayPast checks the result.
func (p *past) setSnapshot(index uint64, records []entry.Record) {
	p.snapshot = HistoryRecord{index, records[0]}
	p.snapshot.Payload = nil
	for i := range min(len(records), int(records[0].Snapshot.Chunks)) {
		p.snapshot.Payload = append(p.snapshot.Payload, records[i].Payload...)
	}
}

// conclude ends a walk that has run out of history.
func (p *past) conclude(ctx context.Context, g *persistence.ArchivedGrain) error {
	oldest, err := g.Oldest(ctx)
	p.oldest = cmp.Or(oldest, p.oldest)
	if p.gap = (p.last.Seq != 0 || p.get.AtSeq != 0) && p.next >= p.oldest; p.gap && err == nil {
		oldest, err = g.After(ctx, p.next)
		p.oldest = cmp.Or(oldest, p.inLog)
	}
	switch {
	case p.last.Seq != 0:
		p.oldest = max(p.oldest, p.last.Seq+1)
	case p.oldest == 1: // the moment is before the first record
		p.complete = p.get.AtSeq == 0
	case p.snapshot.Seq == p.oldest-1 && p.get.AtSeq <= p.snapshot.Seq:
		// only the base snapshot remains of the moment's record
		p.last, p.complete = p.snapshot, true
	}
	return err
}

// confirm rejects a walk to a journal time if the record after its last one was abandoned and may be before that time.
func (p *past) confirm(ctx context.Context, g *persistence.ArchivedGrain) (err error) {
	next := p.last.Seq + 1
	if p.last.Seq == 0 || next > p.moment.Seq || next >= p.inLog {
		return nil
	}
	if p.gap, err = g.Abandoned(ctx, next, p.last.Index, p.moment.Time); p.gap && err == nil {
		next, err = g.After(ctx, next)
		p.complete, p.oldest = false, cmp.Or(next, p.inLog)
	}
	return err
}

func (rp *replayer) replayPast(p *past) error {
	g, base := p.get, &p.snapshot
	f := folder{replayer: rp, kind: g.Kind, key: []byte(g.Key)}
	switch {
	case !p.complete:
		return expiredBefore(g.Kind.Name, g.Key, p.oldest, p.gap)
	case base.Logic > g.Kind.Version:
		return f.fail(f.lacks("the snapshot needs", base.Logic))
	case base.Type == entry.Snapshot && xxhash.Sum64(base.Payload) != base.Snapshot.Digest:
		return f.fail(fmt.Errorf("index %d: %w: snapshot digest mismatch", base.Index, entry.ErrCorrupt))
	}
	state, _, _, err := f.fold(persistence.State{Seq: base.Seq, Data: base.Payload}, 0, base.Seq)
	if err != nil {
		return err
	}
	slices.Reverse(p.turns)
	if err := f.replay(state, p.turns...); err != nil {
		return f.fail(err)
	}
	data, err := rp.codec.encode(g.Kind, state)
	if err != nil {
		return f.fail(err)
	}
	g.State, g.Seq, g.Time = append([]byte(nil), data...), p.last.Seq, p.last.Time
	g.Load = Load{Snapshot: base.Seq, Replayed: uint64(len(p.turns))}
	if g.Seq != 0 {
		g.Position = entry.Position{Lineage: rp.index.Splits.LineageOf(p.last.Index), Index: p.last.Index,
			Ordinal: p.last.Ordinal}
	}
	return nil
}
