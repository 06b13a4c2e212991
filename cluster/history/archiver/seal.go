package archiver

import (
	"cmp"
	"context"
	"fmt"

	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// readBytes of log are read through one iterator, so that a throttled seal does not keep old tables alive.
const readBytes = 1 << 20

// sealer changes the manifests of its share of the shards that this node leads.
type sealer struct {
	*Archiver
	share   uint64
	led     map[uint64]*leader
	spacing spacing
}

// leader is the state of one shard during one term.
type leader struct {
	*Archiver
	replica.History
	spacing                *spacing
	sealedAt, maintainedAt int64
	place                  persistence.Place // after Sealed; finding it takes a scan from the floor
	justSealed             bool
	proposal               *proposal
	pass                   *pass
	skipped                []entry.Segment // were lost when a pass last finished its erasures
	skippedKnown           bool            // a new leader does not know what deferred erasures wait for
}

func (s *sealer) step(ctx context.Context) (busy bool) {
	if s.cfg.Call != nil { // other leaders may list segments of format 2
		s.attempt(ctx, "raise the store format", s.cfg.Store.RequireRowSegments)
	}
	for _, r := range s.cfg.Replicas.All() {
		if r.Shard%uint64(s.cfg.Sealers) != s.share {
			continue
		}
		h, _ := r.History()
		l := s.led[r.Shard]
		if l != nil && (!h.Leading || h.Term != l.Term) {
			for _, verb := range []string{"seal", "commit a segment of", "apply retention to"} {
				s.resolve(l.job(verb))
			}
			l = nil
		}
		if l == nil && h.Leading {
			l = s.newLeader(h)
		}
		if s.led[r.Shard] = l; l != nil {
			l.update(h)
			busy = l.step(ctx) || busy
		}
	}
	return busy
}

func (s *sealer) newLeader(h replica.History) *leader {
	l := &leader{Archiver: s.Archiver, History: h, spacing: &s.spacing, sealedAt: s.now()}
	// The first pass comes early, or frequent leader changes would put retention off forever.
	l.maintainedAt = s.now() - s.cfg.RewriteInterval.Microseconds()*9/10
	for _, g := range h.Segments {
		l.sealedAt = cmp.Or(g.MaxTime, l.sealedAt)
	}
	return l
}

func (l *leader) update(h replica.History) {
	l.spacing.observe(l.UnsealedBytes, h.UnsealedBytes)
	l.History = h
}

func (l *leader) job(verb string) string { return fmt.Sprintf("%s shard %d", verb, l.Shard) }

// step keeps one manifest change in flight. Sealing and retention take turns, so that neither starves the other.
func (l *leader) step(ctx context.Context) (busy bool) {
	if !l.sealDue() {
		l.resolve(l.job("seal"))
	} else if l.proposal == nil && !l.justSealed {
		l.attempt(ctx, l.job("seal"), func() error { return l.seal(ctx) })
	}
	if l.proposal == nil {
		busy = l.attempt(ctx, l.job("apply retention to"), func() error { return l.maintain(ctx) }) && l.pass != nil
		busy, l.justSealed = busy || l.justSealed, false
	}
	if l.proposal != nil {
		return l.attempt(ctx, l.job("commit a segment of"), func() error { return l.commit(ctx) })
	}
	return busy
}

// segmentBytes is how much log the next segment takes. The first segments differ in size, or equally loaded shards
// would always seal at the same time.
func (l *leader) segmentBytes() int64 {
	if l.Sealed > 0 {
		return l.cfg.SealBytes
	}
	return l.cfg.SealBytes - l.cfg.SealBytes/16*int64((l.Shard-1)*7%16)
}

func (l *leader) sealDue() bool {
	// The quarter that stays in the log serves lagging followers and subscribers.
	full := l.UnsealedBytes >= uint64(l.segmentBytes()+l.cfg.SealBytes/4+l.spacing.delay(l.cfg.SealBytes))
	old := l.LastEvent > l.Sealed && (l.elapsed(l.sealedAt, l.cfg.SealAge) || l.sealsEarly())
	return l.Applied > l.Sealed && (full || old || l.pass != nil && l.pass.floor > l.Sealed)
}

// seal stores the next part of the log as a segment.
func (l *leader) seal(ctx context.Context) error {
	at := l.place
	if at.Index != l.Sealed || at.Index == 0 {
		var err error
		if at, err = l.cfg.Store.SealedPlace(l.Shard); err != nil {
			return err
		}
		l.place = at
	}
	info, err := l.write(ctx, func(w *segment.Writer) (err error) {
		for left := l.segmentBytes(); left > 0 && at.Index < l.Applied && err == nil; left -= readBytes {
			at, err = l.cfg.Store.WriteSegment(w, l.Shard, at, l.Applied, int(min(left, readBytes)))
		}
		return err
	})
	if err == nil {
		l.spacing.sealed(min(l.segmentBytes(), int64(l.UnsealedBytes)))
		l.propose(entry.ManifestChange{Add: []entry.Segment{info}}, func() {
			l.place, l.sealedAt, l.justSealed = at, l.now(), true
		})
	}
	return err
}
