package broker

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/retention"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// tails returns the ends of the shards' journals, and how far their history has expired for a filter.
func (b *Broker) tails(ctx context.Context, shards []uint64, filter routing.Filter) ([]actors.Tail, error) {
	tails, reads := make([]actors.Tail, len(shards)), make([]shardcall.Pending, len(shards))
	for i, shard := range shards {
		tails[i].Filter = filter
		reads[i] = b.router.Start(shard, &actors.Read{Tail: &tails[i]})
	}
	for _, read := range reads {
		if err := read.Wait(ctx); err != nil {
			return nil, err
		}
	}
	return tails, nil
}

func (s Source) supersededFilter() routing.Filter { return retention.Superseded(s.filter(0)) }

// MergeStart returns a starting point after the history that has expired, and for each shard the last entry from which
// messages were superseded. Only what retention removes later is a gap.
func (b *Broker) MergeStart(ctx context.Context, s Source, start *pb.Start) (*brokerv1.Seek, []uint64, error) {
	seek, err := b.ResolveStart(ctx, start)
	if err != nil {
		return nil, nil, err
	}
	b.StartUnexpired(ctx, s, seek)
	shards := Source{}.shards(b.router.Table())[:len(seek.Points)]
	expired, err := b.tails(ctx, shards, s.filter(0))
	if err != nil {
		return nil, nil, err
	}
	tails, err := b.tails(ctx, shards, s.supersededFilter())
	superseded := make([]uint64, len(tails))
	for i := range tails {
		if superseded[i] = tails[i].Expired; seek.Points[i].Index < expired[i].Expired {
			seek.Points[i] = &brokerv1.Point{Index: expired[i].Expired, Data: routing.AnyData}
		}
	}
	return seek, superseded, err
}

// expiredSince reports whether messages from a journal time on have expired or were removed after their
// acknowledgement. Unreadable history is no error, so that a seek can still move past it.
func (b *Broker) expiredSince(ctx context.Context, s Source, since int64) (found bool, _ error) {
	shards, before := Source{}.shards(b.router.Table()), b.ExpiredBefore(ctx, s)
	tails, err := b.tails(ctx, shards, s.filter(0))
	for i := 0; i < len(tails) && !found; i++ {
		if last := tails[i].Expired; last > 0 {
			p, err := b.page(ctx, shards[i], &brokerv1.Point{Index: last - 1, Data: routing.AnyData}, last)
			if err != nil || len(p.entries) == 0 || p.entries[0].Header.TimeBase >= since {
				return true, nil
			}
		}
		if budget := scanBytes; since < before { // expired messages may still be stored
			_ = b.walk(ctx, &walk{source: s, shard: shards[i], at: &brokerv1.Point{}, upto: tails[i].Place.Index,
				notBefore: since, budget: &budget, selects: func(_ uint64, r *entry.Record) bool { return r.Time >= since },
				visit: func(_ *brokerv1.Point, r *record) bool {
					found = r.time < before
					return false
				}})
		}
	}
	return found, err
}

// findSuperseded repeats the check of startRound, because a round may last longer than a retention pass.
func (m *Merge) findSuperseded(ctx context.Context) error {
	if m.source.Kind+m.source.Stream == "" || m.source.topic != nil && !compacted(m.source.topic) {
		return nil
	}
	tails, err := m.broker.tails(ctx, m.source.shards(m.table), m.source.supersededFilter())
	for i := range tails {
		m.noteSuperseded(m.heads[i], tails[i].Expired)
	}
	return err
}

// noteSuperseded ignores an entry that was read before it changed, or that changed before the start.
func (m *Merge) noteSuperseded(h *head, index uint64) {
	known := max(m.cursors[h.shard-1].Index, m.resumed[h.shard-1].Index, h.pageEnd.GetIndex())
	for shard := h.shard; shard != 0; shard, _, _ = m.table.Parent(shard) {
		if shard <= uint64(len(m.Superseded)) {
			known = max(known, m.Superseded[shard-1])
			break
		}
	}
	if index > known {
		h.superseded = index
	}
}

// countSuperseded counts a gap when the cursor has passed it, so that it counts once whatever the restarts.
func (m *Merge) countSuperseded(heads []*head) {
	for _, h := range heads {
		if h.superseded != 0 && m.cursors[h.shard-1].Index >= h.superseded {
			m.Gaps, h.superseded = m.Gaps+1, 0
		}
	}
}
