package retention

import (
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// history says how much of a grain expires, in seqs. The zero value keeps everything.
type history struct {
	base    uint64 // snapshots below it go
	through uint64 // records up to it go
	last    uint64 // the newest record that the survey saw
	aged    uint64 // the newest record that is too old
}

func (h *history) add(run segment.Run, aged, latest, needsBase bool) {
	if h.last = max(h.last, run.Snapshot); run.Count > 0 {
		h.last = run.First + run.Count - 1
	}
	if aged {
		h.aged = max(h.aged, h.last)
	}
	base := run.Snapshot
	if !needsBase {
		if base = h.last; !latest {
			base = min(base, h.aged)
		}
	}
	switch {
	case base == 0:
	case base <= h.aged && !needsBase:
		h.base, h.through = base+1, base
	case base <= h.aged:
		h.base, h.through = base, base
	case latest:
		h.base, h.through = base, base-1
	}
}

func (h history) expiresAny(runs []segment.Run) bool {
	return slices.ContainsFunc(runs, func(r segment.Run) bool {
		return r.Count > 0 && r.First <= h.through || r.Snapshot != 0 && r.Snapshot < h.base
	})
}

func (h history) expires(r *entry.Record) bool {
	if r.Type == entry.Snapshot {
		return r.Seq < h.base
	}
	return r.Type.Numbered() && r.Seq <= h.through
}

// limits reports whether records of a grain in a segment may expire.
func (p *plan) limits(kind string, key []byte, s segment.Info) bool {
	return p.limitsKind(kind, s) || p.agedAt(p.historyPolicy(kind, key), s, s.First)
}

func (p *plan) limitsKind(kind string, s segment.Info) bool {
	_, filtered := p.Filters[kind]
	return filtered || p.kinds[kind].GetLatestPerKey() || p.agedAt(p.kinds[kind], s, s.First)
}

func (p *plan) limitsAny(r *segment.Reader) bool {
	return slices.ContainsFunc(r.Kinds(), func(kind string) bool { return p.limitsKind(kind, r.Info()) }) ||
		holdsApps(r.Kinds(), nil) && p.agedForAnApp(r.Info())
}

// surveyGrains advances each grain's expiry to the newest snapshot that covers only expired records. A grain that gets
// no snapshot, such as a suspended one, keeps the records that a repair needs.
func (p *plan) surveyGrains(ctx context.Context, r *segment.Reader) error {
	if !p.limitsAny(r) && len(p.awaitsBase) == 0 {
		return nil
	}
	for g, err := range r.Grains(ctx) {
		if err != nil {
			return err
		}
		kind, key := persistence.CutGrain(g.Name)
		// Until a deleted grain is erased, its seqs are also those of its successor.
		if _, deleted := p.erasures[g.Name]; deleted || !p.limits(kind, []byte(key), r.Info()) && !p.awaitsBase[g.Name] {
			continue
		}
		h, policy, needsBase := p.histories[g.Name], p.kinds[kind], p.needsBase(kind, g.Name)
		h.aged = max(h.aged, p.agedSeqs[g.Name])
		closed := p.Filters[kind].Closed != nil && p.Filters[kind].Closed(key)
		ofApp := p.historyPolicy(kind, []byte(key))
		for _, run := range g.Runs {
			last := r.Blocks()[run.Block].Last
			aged := closed || p.agedAt(policy, r.Info(), last) || p.agedAt(ofApp, r.Info(), last)
			h.add(run, aged, policy.GetLatestPerKey(), needsBase)
		}
		if p.histories[g.Name] = h; h.through < h.aged && h.aged == h.last && !p.isOwnBase(kind, h) {
			p.awaitsBase[g.Name] = true
		} else {
			delete(p.awaitsBase, g.Name)
		}
	}
	return nil
}

// requestSnapshots reports the grains of kinds with small updates that get no base while they are idle.
func (p *plan) requestSnapshots() {
	if p.NeedsSnapshot == nil {
		return
	}
	var names []string
	for name, h := range p.histories {
		kind, _ := persistence.CutGrain(name)
		k, known := p.Catalog.Kind(kind)
		superseded := p.kinds[kind].GetLatestPerKey() && h.base < h.last
		if known && k.SmallUpdates && (superseded || p.awaitsBase[name]) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		kind, key := persistence.CutGrain(name)
		p.NeedsSnapshot(persistence.GrainSeq{Kind: kind, Key: key, Seq: p.histories[name].last})
	}
}

// isOwnBase reports whether a grain's only record stands in for a snapshot, so that none will follow.
func (p *plan) isOwnBase(kind string, h history) bool {
	k, known := p.Catalog.Kind(kind)
	return known && k.OneEvent && h.last == 1
}

// forgoBases expires the records whose base snapshot was due in a lost or abandoned segment. A grain that stays idle
// gets no other, and its current state does not depend on segments.
func (p *plan) forgoBases() {
	for name := range p.awaitsBase {
		h := p.histories[name]
		h.base, h.through = h.aged, h.aged
		p.histories[name] = h
	}
	clear(p.awaitsBase)
}

// needsBase is false if this shard never computes the grain's state from its records.
func (p *plan) needsBase(kind, grain string) bool {
	if hash := xxhash.Sum64String(grain); p.LastHash != 0 && (hash < p.FirstHash || hash > p.LastHash) {
		return false
	}
	k, known := p.Catalog.Kind(kind)
	return !known || !k.Stateless()
}

// Filter removes the records of a kind by rules of its own. Each function may be nil.
type Filter struct {
	// Closed selects the grains whose whole history expires. They keep their states.
	Closed func(key string) bool
	// Orphaned selects the grains to delete. Their keys must start with an owner and a slash, and only the owner counts.
	Orphaned func(key string) bool

	// Applies reports whether Drop may hold for a record of the grain in a segment. It saves reading the segment.
	Applies func(key string, s segment.Info) bool
	// Drop must select a prefix of a stateless grain's records. latest is true for the newest sealed one.
	Drop func(index uint64, r *entry.Record, latest bool) bool
	// Tombstone, if set, selects the records that must stay while a lost segment may return with an earlier value.
	Tombstone func(r *entry.Record) bool
}

func (p *plan) filters(index uint64, r *entry.Record) bool {
	f := p.Filters[r.Kind]
	if f.Drop == nil || !r.Type.Numbered() || r.Type == entry.Tombstone {
		return false
	}
	name := persistence.AppendGrain(nil, r.Tenant, r.Kind, r.Key)
	h, surveyed := p.histories[string(name)]
	_, deleted := p.erasures[string(name)] // a removed topic frees its space before the erasure is due
	latest := r.Seq >= h.last
	if latest && p.afterLoss(index) && f.Tombstone != nil && f.Tombstone(r) {
		return false
	}
	return (surveyed || deleted) && f.Drop(index, r, latest)
}

// eachRecord visits the records of a segment from an index on, until visit returns false.
func eachRecord(ctx context.Context, r *segment.Reader, from uint64, visit func(uint64, *entry.Record) bool) error {
	var reader entry.Reader
	var rec entry.Record
	for e, err := range r.Entries(ctx, from) {
		if err != nil {
			return err
		}
		if !e.HasRecords() {
			continue
		}
		if err := reader.Reset(e.Data); err != nil {
			return err
		}
		for range reader.Count {
			if _, err := reader.Next(&rec); err != nil || !visit(e.Index, &rec) {
				return err
			}
		}
	}
	return nil
}
