package broker

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/subscription"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// Merge reads the journals of a source's shards in order of journal time, so that a shard with a long backlog does not
// seem late. It follows splits. It is not safe for concurrent use.
type Merge struct {
	broker    *Broker
	source    Source
	notBefore int64
	table     routing.Table

	// cursors and resumed have a point for each shard. Points are replaced, never changed.
	cursors, resumed []*brokerv1.Point
	heads            []*head // the shards with unread entries in this round
	roundStart       int64
	// Messages before expiredBefore are skipped. inGap is set until an unexpired record follows them.
	expiredBefore int64
	inGap         bool
	// deletionsKnown has the point of each shard up to which no deletion was missed.
	deletionsKnown []*brokerv1.Point

	// Time is the journal time up to which all shards have been read.
	Time int64
	// Gaps counts the ranges of history from which retention removed unread messages.
	Gaps uint64
	// Superseded is the second result of [Broker.MergeStart].
	Superseded []uint64
}

// head is the unread part of a shard, up to its end at the start of the round.
type head struct {
	shard        uint64
	end, pageEnd *brokerv1.Point
	page         []*entry.Reader
	// superseded is the last unread entry that latest-per-key retention has changed, or 0.
	superseded uint64
}

// Visitor receives a record, which is valid until it returns, and reports whether to continue. Repeated marks a record
// before the point of resumption.
type Visitor func(h *entry.Header, r *entry.Record, repeated bool) (more bool, _ error)

// Merge starts reading at from. An earlier reader may have got as far as resumed.
func (b *Broker) Merge(source Source, notBefore int64, from, resumed []*brokerv1.Point) *Merge {
	return &Merge{broker: b, source: source, notBefore: notBefore, cursors: slices.Clone(from), resumed: resumed}
}

// Cursors returns the position of each shard's first unread record.
func (m *Merge) Cursors() []*brokerv1.Point { return slices.Clone(m.cursors) }

// Repeating reports whether the last successful Read ended before the point of resumption.
func (m *Merge) Repeating() bool {
	return slices.ContainsFunc(m.heads, func(h *head) bool {
		return queue.Before(m.cursors[h.shard-1], m.resumed[h.shard-1])
	})
}

// Read visits a bounded amount of records, and reports whether it has reached the end of every shard. It may be called
// again after an error, unless that came from a corrupt entry or from visit.
func (m *Merge) Read(ctx context.Context, visit Visitor) (caughtUp bool, _ error) {
	prepare := m.findSuperseded
	// A split ends the round, because only the half that owns a grain hides its records once it is deleted.
	if len(m.heads) == 0 || m.broker.router.Table().Len() > m.table.Len() && !m.Repeating() {
		m.heads, prepare = nil, m.startRound
	}
	if err := prepare(ctx); err != nil {
		return false, err
	}
	defer m.countSuperseded(m.heads)
	m.expiredBefore = m.broker.ExpiredBefore(ctx, m.source)
	filter := m.source.filter(m.notBefore)
	filter.Tombstones = true
	ctx = routing.WithFilter(ctx, filter)
	for budget := scanBytes; budget > 0; {
		var next *head
		for _, h := range m.heads {
			if err := m.load(ctx, h); err != nil {
				return false, err
			}
			if len(h.page) > 0 && (next == nil || h.page[0].Header.TimeBase < next.page[0].Header.TimeBase) {
				next = h
			}
		}
		if next == nil {
			m.heads, m.Time = nil, max(m.Time, m.roundStart)
			return true, nil
		}
		budget -= next.page[0].Size()
		if more, err := m.readEntry(next, visit); !more || err != nil {
			return false, err
		}
	}
	return false, nil
}

// startRound fixes how far each shard is read. Shards change only here, when no page is loaded.
func (m *Merge) startRound(ctx context.Context) error {
	m.roundStart, m.table = m.broker.Now().UnixMicro(), m.broker.router.Table()
	if max(len(m.cursors), len(m.resumed)) > m.table.Len() {
		return errSplit()
	}
	m.cursors, m.resumed = withSplits(m.cursors, m.table), withSplits(m.resumed, m.table)
	shards := m.source.shards(m.table)
	tails, err := m.broker.tails(ctx, shards, m.source.supersededFilter())
	if err != nil {
		return err
	}
	heads := make([]*head, len(shards))
	for i, shard := range shards {
		end := tails[i].Place
		if m.resumed[shard-1].Index > end.Index {
			return errRolledBack(shard)
		}
		heads[i] = &head{shard: shard, end: &brokerv1.Point{Index: end.Index, Data: end.Data}}
		m.noteSuperseded(heads[i], tails[i].Expired)
	}
	m.heads = heads
	m.trackDeletions()
	return nil
}

func withSplits(points []*brokerv1.Point, table routing.Table) []*brokerv1.Point {
	for shard := uint64(len(points)) + 1; shard <= uint64(table.Len()); shard++ {
		parent, half, _ := table.Parent(shard)
		points = append(slices.Clip(points), queue.AfterSplit(points[parent-1], half.Index))
	}
	return points
}

func errRolledBack(shard uint64) error {
	return answer.InvalidCode(codes.OutOfRange, answer.PositionOutOfRange, "start",
		"the position is not in the journal of shard %d, which was rolled back; start from a time before that", shard)
}

// load fetches pages until the head has an entry or the shard is read to its end.
func (m *Merge) load(ctx context.Context, h *head) error {
	for len(h.page) == 0 {
		if h.pageEnd != nil {
			m.cursors[h.shard-1], h.pageEnd = h.pageEnd, nil
		}
		at := m.cursors[h.shard-1]
		if at.Index == h.end.Index && at.Data != h.end.Data && at.Data != routing.AnyData {
			return errRolledBack(h.shard)
		} else if at.Index >= h.end.Index {
			return nil
		}
		// Stop at the point of resumption, or the shard would count as repeating until its next entry, however new.
		upto, resumed := h.end.Index, m.resumed[h.shard-1].Index
		if at.Index < resumed {
			upto = resumed
		}
		p, err := m.broker.page(ctx, h.shard, at, upto)
		if err != nil {
			return err
		}
		if h.page, h.pageEnd = p.entries, p.end; p.expired && p.end.Index > resumed {
			m.Gaps++
		}
	}
	return nil
}

func (m *Merge) readEntry(h *head, visit Visitor) (more bool, _ error) {
	e, from := h.page[0], m.cursors[h.shard-1]
	at := &brokerv1.Point{Index: e.Header.Index - 1, Data: e.Header.Previous}
	var r entry.Record
	for {
		ok, err := e.Next(&r)
		if err != nil {
			return false, subscription.Damaged(&routing.EntryError{Shard: h.shard, Index: e.Header.Index, Err: err})
		} else if !ok {
			break
		}
		if at.Ordinal = r.Ordinal; queue.Before(at, from) || r.Time < m.notBefore || !owns(m.table, h.shard, &r) {
			continue
		}
		// A shard that reported its end late has records from after the other shards' ends.
		m.Time = max(m.Time, min(r.Time, m.roundStart))
		repeated := queue.Before(at, m.resumed[h.shard-1])
		if !repeated && m.skipsExpired(&r) { // a repeated record was read in time, and an open window needs it
			continue
		}
		if more, err := visit(&e.Header, &r, repeated); !more || err != nil {
			at.Ordinal++
			m.cursors[h.shard-1] = at
			return false, err
		}
	}
	m.cursors[h.shard-1], h.page = &brokerv1.Point{Index: e.Header.Index, Data: e.Header.Index}, h.page[1:]
	return true, nil
}

// skipsExpired counts a gap for each run of expired messages. It spares tombstones, which open windows need.
func (m *Merge) skipsExpired(r *entry.Record) bool {
	if r.Type == entry.Tombstone {
		return false
	} else if r.Time >= m.expiredBefore {
		m.inGap = false
		return false
	}
	if found, _ := m.source.decode(0, 0, r); found != nil && !m.inGap {
		m.Gaps, m.inGap = m.Gaps+1, true
	}
	return true
}
