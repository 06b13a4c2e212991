package broker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/messaging/align"
	"github.com/granary-dev/granary/messaging/ordered"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

const (
	// A feed reads this far ahead, in the order of publication, to find the earliest message of each lane.
	aheadMessages = 6 * appBatch
	aheadBytes    = 32 << 20
	// maxScansSize limits the encoded scans that wait for a Take.
	maxScansSize = 3 << 19
	// batchTimeout is how long the records of a Publish wait for the others, which may have failed or be duplicates.
	batchTimeout = 2 * time.Second
	// maxIdleLanes is the number of lanes from which the empty ones are forgotten.
	maxIdleLanes = 4096
)

var errWindowFull = errors.New("too many of its messages wait for a retry")

// messageAddress identifies a message in the journal.
type messageAddress struct {
	address
	item uint32
}

func addressIn(shard uint64, span *brokerv1.Span, i int) messageAddress {
	return messageAddress{addressOf(shard, span.Point), span.Point.Item + uint32(i)}
}

// buffered is a message that was read ahead.
type buffered struct {
	appMessage
	feed *appFeed
	at   messageAddress
	size int
	// scans is how many of the buffer's scans must be journaled for the message to be in the window.
	scans int
	// interrupted means that the message is part of a run that may be partly stored.
	interrupted bool
	// invalidTime means that its event has no time field, and its header is no time or one from the future.
	invalidTime bool
}

type lane = align.Lane[*buffered]

// extent says how far a buffer reaches.
type extent int

const (
	// partial is too short for a merge.
	partial extent = iota
	// full has the start of a backlog.
	full
	// complete has all messages of the readable shards.
	complete
)

// buffer holds the next messages of a subscription. It is a cache: after any surprise it is dropped and loaded again.
type buffer struct {
	*pull
	loaded                int64
	extent                extent
	lanes                 map[string]*lane
	messages, interrupted int
	// parts counts the records of recent batches, by their time of publication.
	parts map[int64]uint64

	// By shard: where the next scan starts, and when the last message that was read was published.
	from    map[uint64]*brokerv1.Point
	horizon map[uint64]int64
	// scans are not journaled yet. They follow the journaled ones.
	scans     []*brokerv1.Scan
	journaled int
}

// outdated reports whether a later state of the subscription needs a new buffer.
func (b *buffer) outdated(s *snapshot) bool {
	retryIsDue := func(span *brokerv1.Span) bool { return span.Due > b.loaded && span.Due <= s.now }
	return s.Epoch != b.state.Epoch || s.table.Len() != b.state.table.Len() || s.LastAckId != b.state.LastAckId ||
		len(s.Leases) > 0 && b.interrupted == 0 || slices.ContainsFunc(s.Window, retryIsDue)
}

// load starts a buffer with the messages of the window.
func (f *appFeed) load(ctx context.Context, p *pull) error {
	s := p.state
	p.initial = s.Cursors
	f.buffer = &buffer{pull: p, loaded: s.now, lanes: map[string]*lane{}, parts: map[int64]uint64{},
		from: map[uint64]*brokerv1.Point{}, horizon: map[uint64]int64{}}
	for _, shard := range p.shards {
		f.from[shard] = s.Cursors[shard-1].Point
	}
	leased := map[uint64]bool{}
	for _, span := range s.Window {
		for i := range uint64(len(span.Sizes)) {
			leased[span.First+i] = span.Lease != 0
		}
	}
	spans := queue.Available(s.Subscription, s.now, &brokerv1.Claim{ExpiredBefore: p.before})
	deliveries, err := p.fetch(ctx, spans, nil)
	if failed, ok := errors.AsType[*unreadableSpans](err); ok {
		return failed.error
	} else if err != nil {
		return err
	}
	var all []*buffered
	for _, span := range spans {
		for i, size := range span.Sizes {
			all = append(all, &buffered{appMessage: appMessage{delivery: deliveries[len(all)]}, size: int(size),
				at: addressIn(span.Shard, span, i), interrupted: leased[span.First+uint64(i)]})
		}
	}
	return f.add(ctx, all)
}

// add appends messages to their lanes.
func (f *appFeed) add(ctx context.Context, all []*buffered) error {
	items, err := f.itemsOf(ctx, all)
	for i, item := range items {
		l := f.lane(item.Value.lane)
		l.Items = append(l.Items, item)
		f.notePublished(&items[i])
		f.messages++
		if item.Value.interrupted {
			f.interrupted++
		}
	}
	return err
}

// itemsOf converts messages, and finds their event times.
func (f *appFeed) itemsOf(ctx context.Context, all []*buffered) ([]align.Item[*buffered], error) {
	if len(all) == 0 {
		return nil, nil
	}
	messages := make([]ordered.Message, len(all))
	for i, m := range all {
		m.feed = f
		m.convert(f.settings.GetKind(), f.state.Created)
		messages[i] = m.input
	}
	times, err := f.AppSources.Times(ctx, AppOf(f.settings), messages)
	if err != nil {
		return nil, err
	}
	items := make([]align.Item[*buffered], len(all))
	for i, m := range all {
		switch {
		case m.Message == nil || m.invalid != nil:
			times[i] = -1
		case times[i] == 0 || times[i] == m.sent:
			times[i] = max(m.sent, m.claimed)
			m.invalidTime = m.claimed-promptly > m.Published
		}
		items[i] = align.Item[*buffered]{Order: m.orderOf(m.at.item), Time: times[i], Value: m}
	}
	return items, nil
}

func (b *buffer) lane(name string) *lane {
	if b.lanes[name] == nil {
		b.lanes[name] = &lane{}
	}
	return b.lanes[name]
}

// fill reads the shards up to their ends, or until the buffer is full. It always continues with the shard that is
// furthest behind. A shard that fails does not keep the others from being read.
func (f *appFeed) fill(ctx context.Context, ends map[uint64]uint64) (failed error) {
	defer f.tidy()
	f.extent = full
	if windowSize(f.state.Window) >= queue.MaxWindow {
		if f.messages == 0 {
			return errWindowFull
		}
		return nil
	}
	unread := slices.Clone(f.shards)
	for start := f.read; f.read-start < 2*aheadBytes && f.scansSize() < maxScansSize; {
		unread = slices.DeleteFunc(unread, func(shard uint64) bool {
			reached := max(f.from[shard].Index, f.emptyUntil[shard].GetIndex())
			_, scanned := f.horizon[shard] // the first scan also detects a rollback
			return ends[shard] == 0 || scanned && reached >= ends[shard]
		})
		if len(unread) == 0 {
			f.extent = complete
			return failed
		}
		shard := slices.MinFunc(unread, func(a, b uint64) int { return cmp.Compare(f.horizon[a], f.horizon[b]) })
		if f.isFull(f.horizon[shard]) {
			return failed
		}
		err := f.scanShard(ctx, shard)
		if err != nil {
			failed = err
			unread = slices.DeleteFunc(unread, func(other uint64) bool { return other == shard })
		}
	}
	f.extent = partial
	return failed
}

func windowSize(spans []*brokerv1.Span) (messages int) {
	for _, span := range spans {
		messages += len(span.Sizes)
	}
	return messages
}

func (b *buffer) scansSize() int { return (&brokerv1.Claim{Scans: b.scans}).SizeVT() }

// isFull counts only the messages that were published by a time up to which all shards are read.
func (b *buffer) isFull(horizon int64) bool {
	messages, bytes := 0, 0
	for _, l := range b.lanes {
		for _, item := range l.Items {
			if item.Published <= horizon {
				messages, bytes = messages+1, bytes+item.Value.size
			}
		}
	}
	return messages >= aheadMessages || bytes >= aheadBytes
}

// scanShard buffers the next messages of a shard.
func (f *appFeed) scanShard(ctx context.Context, shard uint64) error {
	s := &scanner{pull: f.pull, budget: scanBytes, wanted: 1 + 2*appBatch/len(f.shards), records: map[address]*record{}}
	scan := &brokerv1.Scan{Shard: shard, From: f.from[shard]}
	err := s.tryFill(ctx, scan)
	if err != nil {
		return err
	}
	var all []*buffered
	horizon := f.horizon[shard]
	for _, span := range scan.Spans {
		if span.Time < f.before {
			continue
		}
		r, first := s.records[addressOf(shard, span.Point)], int(span.Point.Item)
		horizon = r.Published
		for i, m := range r.Messages(first, first+len(span.Sizes)) {
			all = append(all, &buffered{appMessage: appMessage{delivery: delivery{detached(m), r.origin}},
				at: addressIn(shard, span, i-first), size: int(span.Sizes[i-first]), scans: f.journaled + len(f.scans) + 1})
		}
	}
	err = f.add(ctx, all)
	if err != nil {
		return err
	}
	for _, published := range s.batches {
		f.parts[published]++
	}
	f.horizon[shard] = horizon
	f.read += scanBytes - s.budget
	if len(scan.Spans)+len(scan.Failed)+len(scan.Skipped) > 0 {
		f.scans, f.from[shard] = append(f.scans, scan), scan.To
	}
	return nil
}

// tidy restores the order of each producer, whose messages come from several shards, schedules the lanes, and forgets
// what is obsolete.
func (b *buffer) tidy() {
	for name, l := range b.lanes {
		switch {
		case len(l.Items) > 0 && l.Items[0].Value.produced:
			slices.SortFunc(l.Items, func(a, b align.Item[*buffered]) int { return a.Compare(b.Order) })
		case len(l.Items) == 0 && len(b.lanes) > maxIdleLanes:
			delete(b.lanes, name)
		}
		l.Schedule()
	}
	old := b.Now().Add(-2 * batchTimeout).UnixMicro()
	maps.DeleteFunc(b.parts, func(published int64, _ uint64) bool { return published < old })
}

// awaitsBatch reports whether other records of a message's Publish may still be committed.
func (b *buffer) awaitsBatch(m *buffered, now int64) bool {
	return b.parts[m.Published] < m.parts && max(now-m.time, m.time-now) < batchTimeout.Microseconds()
}
