package broker

import (
	"cmp"
	"context"
	"math"

	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/messaging/align"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// preview has the event times of a backlog that does not fit into a buffer. It shows whether the merge passes a lane
// whose messages were published too much later to be read ahead. It outlives the buffer.
type preview struct {
	// epoch and tableLen are those of the subscription's cursors.
	epoch    uint64
	tableLen int
	shards   map[uint64]*shardPreview
	// complete means that it reaches the ends of the last survey.
	complete bool
}

type shardPreview struct {
	at *brokerv1.Point
	// lanes are empty between two pages, but know how far they have come.
	lanes map[string]*align.Lane[struct{}]
	// floor leaves out late events, which are late wherever they are merged.
	floor align.Floor
}

func positionOf(p *brokerv1.Point) align.Position {
	return align.Position{Index: p.Index, Ordinal: p.Ordinal}
}

// extendPreview continues to read the times of a backlog. One call reads a limited amount.
func (f *appFeed) extendPreview(ctx context.Context, ends map[uint64]uint64) (failed error) {
	if f.extent == complete {
		f.preview = nil
	}
	if f.extent != full {
		return nil
	}
	s := f.state
	if f.preview == nil || f.preview.epoch != s.Epoch || f.preview.tableLen != s.table.Len() {
		f.preview = &preview{epoch: s.Epoch, tableLen: s.table.Len(), shards: map[uint64]*shardPreview{}}
	}
	budget := 2 * aheadBytes
	for _, shard := range f.shards {
		cursor := s.Cursors[shard-1].Point
		p := f.preview.shards[shard]
		if p == nil || queue.Before(p.at, cursor) {
			p = &shardPreview{at: cursor, lanes: map[string]*align.Lane[struct{}]{}}
			f.preview.shards[shard] = p
		}
		p.floor.Forget(positionOf(cursor))
		var err error
		for err == nil && budget > 0 && p.at.Index < ends[shard] {
			err = f.previewPage(ctx, p, &walk{shard: shard, at: p.at, upto: ends[shard], budget: &budget})
		}
		failed = cmp.Or(failed, err)
	}
	f.preview.complete = budget > 0
	return failed
}

// previewPage adds the next messages of a shard.
func (f *appFeed) previewPage(ctx context.Context, p *shardPreview, w *walk) error {
	var page []*buffered
	bytes := 0
	w.source, w.notBefore, w.selects = f.source, f.state.NotBefore, f.state.owned(w.shard)
	w.visit = func(at *brokerv1.Point, r *record) bool {
		for _, m := range r.Items {
			if m != nil && r.time >= f.before && f.matches(delivery{m, r.origin}) {
				page = append(page, &buffered{appMessage: appMessage{delivery: delivery{m, r.origin}},
					at: messageAddress{address: addressOf(w.shard, at)}})
				bytes += len(m.Data)
			}
		}
		return len(page) < appBatch && bytes < scanBytes
	}
	err := f.walk(ctx, w)
	if err != nil {
		return err
	}
	items, err := f.itemsOf(ctx, page)
	if err != nil {
		return err
	}
	p.add(items, f.config.Topic != nil)
	p.at = w.at
	return nil
}

// add takes the grains of a stream for one lane, because the first message of each could not be told from a late one.
func (p *shardPreview) add(items []align.Item[*buffered], byLane bool) {
	if len(p.lanes) > maxIdleLanes {
		clear(p.lanes)
	}
	lanes := make([]*align.Lane[struct{}], len(items))
	for i, item := range items {
		name := ""
		if byLane {
			name = item.Value.lane
		}
		if p.lanes[name] == nil {
			p.lanes[name] = &align.Lane[struct{}]{}
		}
		lanes[i] = p.lanes[name]
		lanes[i].Items = append(lanes[i].Items, align.Item[struct{}]{Order: item.Order, Time: item.Time})
	}
	for _, l := range p.lanes {
		l.Schedule()
	}
	for i, l := range lanes {
		if next, at := &l.Items[0], items[i].Value.at; next.Time >= 0 && !next.Late && !next.Impossible() {
			p.floor.Add(align.Position{Index: at.index, Ordinal: at.ordinal}, next.Due)
		}
		l.Pop()
	}
}

// awaitsPreview reports whether too little is known of the backlog to merge it.
func (f *appFeed) awaitsPreview() bool {
	return f.buffer != nil && f.extent == full && (f.preview == nil || !f.preview.complete)
}

// earliestUnread returns the time of the earliest punctual event beyond the buffer, or math.MaxInt64.
func (f *appFeed) earliestUnread() int64 {
	earliest := int64(math.MaxInt64)
	if f.buffer == nil || f.preview == nil {
		return earliest
	}
	for shard, p := range f.preview.shards {
		if from := f.from[shard]; from != nil {
			if time, ok := p.floor.From(positionOf(from)); ok {
				earliest = min(earliest, time)
			}
		}
	}
	return earliest
}
