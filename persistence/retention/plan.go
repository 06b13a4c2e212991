package retention

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// Erasure is a deleted grain whose records may still be stored.
type Erasure = persistence.Erasure

// Due returns the prefix of the pending erasures to carry out now. Nothing is due until the oldest has waited for
// delay, so that one rewrite serves many. Each waits for at least half of it, so that subscribers see the deletion.
func Due(pending []Erasure, now int64, delay time.Duration) []Erasure {
	if delay == 0 { // journal time may be ahead of now
		return pending
	}
	if len(pending) == 0 || pending[0].Time > now-delay.Microseconds() {
		return nil
	}
	n := 1
	for n < len(pending) && (pending[n].Time <= now-delay.Microseconds()/2 || pending[n].At == pending[n-1].At) {
		n++
	}
	return pending[:n]
}

// Input describes one shard.
type Input struct {
	Now      int64 // Unix microseconds
	Policies Policies
	Filters  map[string]Filter // by kind
	Catalog  *grains.Catalog
	Manifest persistence.Manifest
	// Lost are the manifest's segments that cannot be read. They may return.
	Lost []entry.Segment
	// Floor bounds the segments that may be rewritten.
	Floor uint64
	Open  func(context.Context, segment.Info) (*segment.Reader, error)
	// Pending holds all erasures, read after Manifest. Those journaled up to EraseThrough are carried out.
	Pending      []Erasure
	EraseThrough uint64
	// FirstHash and LastHash bound the grains that the shard owns; a LastHash of 0 means all. SplitIndex is the entry
	// at which it was split off its parent, or 0.
	FirstHash, LastHash, SplitIndex uint64
	// NeedsSnapshot, if set, gets the expired records that stay because sealing may have skipped their snapshot.
	NeedsSnapshot func(persistence.GrainSeq)
}

// plan is what a pass has learned from the segments. Grains are named as by [persistence.AppendGrain].
type plan struct {
	Input
	kinds, streams map[string]*Policy
	apps           map[string]*Policy // by [AppPrefix]
	erasures       map[string]Erasure // the newest that is due; zero if a deleted grain has none due
	histories      map[string]history
	awaitsBase     map[string]bool // grains whose last record is too old, but precedes no snapshot so far
	messages       map[messageKey]message
	superseded     map[string]bool // names of segments with a message that a survey found to drop
	lost           map[string]bool // names of Lost

	// horizon is the journal time from which no policy drops anything.
	horizon int64
	// For cutoffs within a segment: the last entry that is too old, and each grain's last such seq in that block.
	agedThrough map[*Policy]uint64
	agedSeqs    map[string]uint64
}

// Plan returns the segments that need a rewrite, oldest first. The rewrites must be committed in this order, so that
// what remains of a grain is always a suffix of its records, and no value outlives its tombstone.
func Plan(ctx context.Context, in Input) ([]*Rewrite, error) {
	p := newPlan(in)
	if len(p.kinds)+len(p.streams)+len(p.apps)+len(p.Filters) == 0 && in.EraseThrough == 0 {
		return nil, nil
	}
	if err := p.eachSegment(ctx, p.surveyCutoffs, p.surveyGrains, p.surveyStreams); err != nil {
		return nil, err
	}
	p.expireTombstones()
	p.requestSnapshots()
	clear(p.awaitsBase)
	var rewrites []*Rewrite
	err := p.eachSegment(ctx, func(ctx context.Context, r *segment.Reader) error {
		needed, err := p.needsRewrite(ctx, r)
		if needed {
			rewrites = append(rewrites, p.newRewrite(r.Info()))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return rewrites, nil
}

func newPlan(in Input) *plan {
	p := &plan{Input: in, kinds: map[string]*Policy{}, streams: map[string]*Policy{}, erasures: map[string]Erasure{},
		histories: map[string]history{}, messages: map[messageKey]message{}, superseded: map[string]bool{},
		awaitsBase: map[string]bool{}, agedThrough: map[*Policy]uint64{}, agedSeqs: map[string]uint64{}}
	p.apps, p.lost = map[string]*Policy{}, map[string]bool{}
	for _, s := range in.Lost {
		p.lost[s.Name] = true
	}
	if len(in.Filters) > 0 {
		p.horizon = math.MaxInt64
	}
	for _, policy := range in.Policies {
		if p.horizon = max(p.horizon, cutoff(policy, in.Now)); policy.GetLatestPerKey() {
			p.horizon = math.MaxInt64
		}
		switch {
		case !expires(policy):
		case policy.GetApp() != "":
			p.apps[AppPrefix(policy)] = policy
		case policy.GetStream() != "":
			p.streams[policy.GetStream()] = policy
		default:
			p.kinds[policy.GetKind()] = policy
		}
	}
	for _, e := range in.Pending {
		name := string(persistence.AppendGrain(nil, "", e.Kind, e.Key))
		due := p.erasures[name]
		if e.At <= in.EraseThrough {
			due = due.Merge(e)
		}
		p.erasures[name] = due
	}
	return p
}

// eachSegment visits the segments below the floor that the pass may change or needs a base from.
func (p *plan) eachSegment(ctx context.Context, visitors ...func(context.Context, *segment.Reader) error) error {
	next := uint64(1)
	for _, s := range p.Manifest.Segments {
		if s.First > next || p.lost[s.Name] {
			p.forgoBases()
		}
		if next = s.Last + 1; p.lost[s.Name] {
			continue
		}
		if s.Last > p.Floor && s.First <= p.EraseThrough {
			return fmt.Errorf("cannot erase from segment %s until the floor reaches index %d", s.Name, s.Last)
		}
		if s.Last > p.Floor || s.MinTime >= p.horizon && s.First > p.EraseThrough && len(p.awaitsBase) == 0 {
			break
		}
		r, err := p.Open(ctx, segment.Info(s))
		for i := 0; i < len(visitors) && err == nil; i++ {
			err = visitors[i](ctx, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// afterLoss reports whether a lost segment may return with records before an index.
func (p *plan) afterLoss(index uint64) bool { return len(p.Lost) > 0 && p.Lost[0].First < index }

// needsRewrite decides from the segment's index where it can.
func (p *plan) needsRewrite(ctx context.Context, r *segment.Reader) (bool, error) {
	s := r.Info()
	if p.superseded[s.Name] || p.hasAgedMessages(r) || p.needsSweep(r) {
		return true, nil
	}
	if s.First > p.EraseThrough && !p.limitsAny(r) {
		return false, nil
	}
	// The index does not show answers and settlements, so a segment is read when it first becomes too old.
	read := slices.ContainsFunc(r.Kinds(), func(kind string) bool {
		return p.aged(p.kinds[kind], s) && s.First > p.Manifest.Marks["kind/"+kind]
	})
	for g, err := range r.Grains(ctx) {
		if err != nil {
			return false, err
		}
		if p.erasures[g.Name].Reaches(s.First, s.Last) || p.histories[g.Name].expiresAny(g.Runs) {
			return true, nil
		}
		kind, key := persistence.CutGrain(g.Name)
		if f := p.Filters[kind]; f.Applies != nil && !read {
			read = f.Applies(key, s)
		}
	}
	if !read {
		return false, nil
	}
	trial, changes := p.newRewrite(s), false
	err := eachRecord(ctx, r, 0, func(index uint64, rec *entry.Record) bool {
		changes = trial.Edit(index, rec) != segment.Keep
		return !changes
	})
	return changes, err
}
