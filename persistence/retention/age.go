package retention

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// partialStep is how often a maximum age advances within a segment. Each step costs a rewrite.
const partialStep = 24 * time.Hour

// aged reports whether a whole segment is too old for a policy, which may be nil.
func (p *plan) aged(policy *Policy, s segment.Info) bool {
	return policy != nil && s.MaxTime < cutoff(policy, p.Now)
}

// agedAt reports whether an entry of a segment is too old for a policy.
func (p *plan) agedAt(policy *Policy, s segment.Info, index uint64) bool {
	return index <= p.agedThrough[policy] || p.aged(policy, s)
}

// surveyCutoffs locates the cutoffs that fall within a segment. Waiting for the whole segment would not do: a fixed
// cutoff never moves, and the first segments of a migrated store may span months.
func (p *plan) surveyCutoffs(ctx context.Context, r *segment.Reader) error {
	var policies Policies
	for _, kind := range r.Kinds() {
		policies = append(policies, p.kinds[kind])
	}
	for _, stream := range r.Streams() {
		policies = append(policies, p.streams[stream])
	}
	if holdsApps(r.Kinds(), r.Streams()) {
		policies = slices.AppendSeq(policies, maps.Values(p.apps))
	}
	for _, policy := range policies {
		limit := cutoff(policy, p.Now-p.Now%partialStep.Microseconds())
		if s := r.Info(); s.MinTime < limit && !p.aged(policy, s) {
			if err := p.locateCutoff(ctx, r, policy, limit); err != nil {
				return err
			}
		}
	}
	return nil
}

// locateCutoff reads the block in which a policy's cutoff falls. Entries expire whole, because marks are indexes.
func (p *plan) locateCutoff(ctx context.Context, r *segment.Reader, policy *Policy, limit int64) error {
	blocks := r.Blocks()
	first := blocks[slices.IndexFunc(blocks, func(b segment.Block) bool { return b.MaxTime >= limit })].First
	err := eachRecord(ctx, r, first, func(index uint64, rec *entry.Record) bool {
		p.agedThrough[policy] = index - 1
		return rec.Time < limit
	})
	if err != nil {
		return err
	}
	return eachRecord(ctx, r, first, func(index uint64, rec *entry.Record) bool {
		if index > p.agedThrough[policy] {
			return false
		}
		applies := func(e entry.Effect) bool {
			return p.streams[e.Stream] == policy || p.messagePolicy(e.Stream, rec.Key) == policy
		}
		if slices.ContainsFunc(rec.Effects, applies) {
			p.superseded[r.Info().Name] = true
		}
		if (p.kinds[rec.Kind] == policy || p.historyPolicy(rec.Kind, rec.Key) == policy) && rec.Type.Numbered() {
			name := string(persistence.AppendGrain(nil, rec.Tenant, rec.Kind, rec.Key))
			p.agedSeqs[name] = max(p.agedSeqs[name], rec.Seq)
		}
		return true
	})
}

// hasAgedMessages reports whether a segment has a whole block that is too old for one of its streams.
func (p *plan) hasAgedMessages(r *segment.Reader) bool {
	return slices.ContainsFunc(r.Blocks(), func(b segment.Block) bool {
		return slices.ContainsFunc(b.Streams, func(name string) bool { return p.agedAt(p.streams[name], r.Info(), b.Last) })
	})
}
