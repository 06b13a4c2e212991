package actors

import (
	"context"
	"errors"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

// The work of a scan is counted in bytes: those of the states, and these amounts.
const (
	scanGrainCost  = 256
	scanRecordCost = 2 << 10 // to find and replay one record
	// scanStepCost keeps a step, during which the shard runs no turn, to a few milliseconds.
	scanStepCost = 1 << 20
	// Beside calls, all work counts contendedScanFactor times. That shortens the steps, and pays for their CPU time.
	contendedScanFactor = 8
	// contendedScanGrains then end a page of present states.
	contendedScanGrains = 128
	// scanSteps may prepare one read of the archive.
	scanSteps = 64
	// scanPageBytes of states end a page.
	scanPageBytes = 1 << 20
)

// scanner runs the steps of a [StateScan], which holds all progress.
type scanner struct {
	*core
	codec    *codec
	replayer *replayer
	cache    *grainCache
}

// StateScan reads a page of a kind's states in key order, as part of a [Job]. It activates no grain.
type StateScan struct {
	Kind string
	// The keys from From up to but excluding To. An empty To means no bound.
	From, To string
	// At is a journal time, or 0 for the present.
	At int64
	// Limit is the most grains in the page, at least 1.
	Limit int
	// Project returns a copy of the wanted part of an encoded state.
	Project func([]byte) []byte
	// Unpaced keeps the steps as large and as cheap as they are without calls.
	Unpaced bool

	// The answer. Next is the From of the next page, or empty after the last one.
	States []ScannedState
	Next   string

	kind     *grains.Definition
	listed   []persistence.Listed // still to be read
	archived []archivedPast       // still to be replayed
	steps    int
	fetched  bool
	fault    error // of the fetch, which only the shard can tell from a replaced segment
	cost     int   // of this step
	factor   int   // by which cost counts
	bytes    int   // of States
	held     int   // by archived
}

// ScannedState is a grain's state after the record with a seq and a journal time.
type ScannedState struct {
	Key   string
	Seq   uint64
	Time  int64
	State []byte
}

// ScanStates runs one step of a scan. The page is complete when it returns no background work.
func (s *Shard) ScanStates(q *StateScan) (next *Background, err error) {
	return s.reads.scanner.step(q)
}

func (s *scanner) step(q *StateScan) (next *Background, err error) {
	q.cost, q.factor, q.steps = 0, 1, q.steps+1
	if s.contended() && !q.Unpaced {
		q.factor = contendedScanFactor
	}
	if q.kind == nil {
		if err := s.list(q); err != nil {
			return nil, err
		}
	}
	switch {
	case len(q.listed) > 0:
		err = s.scanListed(q)
	case len(q.archived) == 0:
		return nil, nil // the extra step has waited for the uncommitted turns in the states
	case !q.fetched:
		q.fetched = true
		return &Background{Cost: len(q.archived) * scanRecordCost, Run: q.fetch, Unpaced: q.Unpaced}, nil
	default:
		err = s.scanArchived(q)
	}
	if q.cost < scanStepCost/64 {
		q.cost = 0 // as cheap as an ordinary read
	}
	return &Background{Cost: q.factor * q.cost / 4}, err
}

func (s *scanner) list(q *StateScan) (err error) {
	var ok bool
	if q.kind, ok = s.cfg.Catalog.Kind(q.Kind); !ok {
		return failf(LogicMissing, "the leader of the shard has no kind %q", excerpt(q.Kind))
	}
	if q.factor > 1 && q.At == 0 {
		q.Limit = min(q.Limit, contendedScanGrains)
	}
	if q.To != q.From+"\x00" {
		if q.listed, err = s.index.Heads.List("", q.Kind, "", q.From, q.Limit); err != nil {
			return err
		}
	}
	if n := len(q.listed); n == q.Limit {
		q.Next = q.listed[n-1].Key + "\x00"
	}
	if grain := persistence.AppendGrain(nil, "", q.Kind, q.From); q.From != "" && s.index.Splits.Owns(grain) {
		q.listed = slices.Insert(q.listed, 0, persistence.Listed{Key: q.From}) // List starts after it
	}
	beyond := func(g persistence.Listed) bool { return q.To != "" && g.Key >= q.To }
	if end := slices.IndexFunc(q.listed, beyond); end >= 0 {
		q.listed, q.Next = q.listed[:end], ""
	}
	return nil
}

// endBefore leaves a key and all later ones to the next page.
func (q *StateScan) endBefore(key string) {
	q.Next, q.listed = key, nil
	q.States = slices.DeleteFunc(q.States, func(s ScannedState) bool { return s.Key >= key })
	q.archived = slices.DeleteFunc(q.archived, func(p archivedPast) bool { return p.get.Key >= key })
}

func (q *StateScan) add(key string, seq uint64, time int64, state []byte) {
	if q.cost += len(state); seq > 0 {
		state = q.Project(state)
		q.States, q.bytes = append(q.States, ScannedState{key, seq, time, state}), q.bytes+len(state)
	}
}

func (s *scanner) scanListed(q *StateScan) error {
	for len(q.listed) > 0 && q.factor*q.cost < scanStepCost && q.bytes < scanPageBytes {
		if err := s.scanGrain(q, q.listed[0].Key); err != nil {
			return err
		}
		q.listed, q.cost = q.listed[1:], q.cost+scanGrainCost
	}
	// Reads of the archive gain from having many grains.
	gathers := len(q.archived) > 0 && q.steps < scanSteps && q.bytes < scanPageBytes && q.held < maxPastBytes/2
	if len(q.listed) > 0 && !gathers {
		q.endBefore(q.listed[0].Key)
	}
	return nil
}

func (s *scanner) scanGrain(q *StateScan, key string) error {
	a := s.cache.grains[q.Kind][key]
	if a == nil {
		s.keyBuf = persistence.AppendGrain(s.keyBuf[:0], "", q.Kind, key)
		head, stored, err := s.index.Heads.Load(s.keyBuf)
		switch {
		case err != nil || head.Seq == 0:
			return err
		case q.At != 0 && head.Time > q.At:
			return s.scanPast(q, key)
		case stored.Seq == head.Seq && stored.Logic <= q.kind.Version:
			q.add(key, head.Seq, head.Time, stored.Data)
			return nil
		}
		if a, err = s.cache.peek(q.kind, key); err != nil {
			return err
		}
		q.cost += scanRecordCost * int(1+min(a.unstored(), uint64(q.kind.SnapshotLimit)))
	}
	switch {
	case a.seq == 0:
		return nil
	case q.At != 0 && a.time > q.At:
		return s.scanPast(q, key)
	case a.state == nil:
		return a.fault
	}
	state, err := q.kind.AppendState(s.codec.stateBuf[:0], a.state)
	if err != nil {
		return failf(LogicMissing, "the state of %v cannot be encoded: %w", a.name, err)
	}
	q.add(key, a.seq, a.time, state)
	return nil
}

func (s *scanner) scanPast(q *StateScan, key string) error {
	p, grain, err := s.replayer.collectPast(&Get{Kind: q.kind, Key: key, AtTime: q.At})
	if err != nil {
		return err
	}
	if q.cost += scanRecordCost * p.visited; grain == nil {
		return s.addPast(q, p)
	}
	// Records from the log keep their whole entries in memory.
	q.archived, q.held = append(q.archived, archivedPast{p, grain}), q.held+p.size()+recordBytes*len(p.turns)
	return nil
}

func (s *scanner) addPast(q *StateScan, p *past) error {
	err := s.replayer.replayPast(p)
	q.cost += scanRecordCost * len(p.turns)
	q.add(p.get.Key, p.get.Seq, p.get.Time, p.get.State)
	return err
}

func (q *StateScan) fetch(ctx context.Context) error {
	n, err := fetchPasts(ctx, q.archived)
	if ctx.Err() != nil || errors.Is(err, persistence.ErrArchiveUnavailable) {
		return err
	}
	if q.fault = err; err == nil && n < len(q.archived) {
		q.endBefore(q.archived[n].get.Key)
	}
	return nil
}

func (s *scanner) scanArchived(q *StateScan) error {
	for len(q.archived) > 0 && q.factor*q.cost < scanStepCost {
		p := q.archived[0]
		if s.index.Archive.Outdated(p.grain, q.fault) {
			return failf(ArchiveUnavailable, "retention rewrote history during the read")
		} else if q.fault != nil {
			return q.fault
		}
		if err := s.addPast(q, p.past); err != nil {
			return err
		}
		if q.archived = q.archived[1:]; len(q.archived) > 0 && q.bytes > 8*scanPageBytes {
			q.endBefore(q.archived[0].get.Key)
		}
	}
	return nil
}
