package broker

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestExpiry(t *testing.T) {
	const day = int64(24 * time.Hour / time.Microsecond)
	e := expiry{now: 10 * day, lastID: 5,
		rules: map[uint64]topicRule{1: {}, 2: {before: 5 * day}, 3: {compacted: true}}}
	for _, c := range []struct {
		key                        string
		day                        int64
		latest, tombstone, dropped bool
	}{
		{key: "1/0", tombstone: true},
		{key: "2/0", day: 4, latest: true, dropped: true},
		{key: "2/0", day: 5},
		{key: "3/a", day: 10, dropped: true},
		{key: "3/a", latest: true},
		{key: "3/a", day: 9, latest: true, tombstone: true},
		{key: "3/a", day: 8, latest: true, tombstone: true, dropped: true},
		{key: "5/0", day: 10, dropped: true}, // deleted
		{key: "6/0"},                         // created after the rules were read
	} {
		payload, _ := (&brokerv1.Append{Tombstone: c.tombstone}).MarshalVT()
		r := &entry.Record{Key: []byte(c.key), Time: c.day * day, Payload: payload}
		if e.drops(1, r, c.latest) != c.dropped || c.dropped && !e.applies(c.key, segment.Info{First: 1, MaxTime: r.Time}) {
			t.Errorf("wrong decision for %+v", c)
		}
	}
}

func TestRetentionKeepsMessagesReadBeforeASplit(t *testing.T) {
	cursor := &brokerv1.Cursor{Point: &brokerv1.Point{Index: 90}}
	for leased, want := range map[uint64]uint64{20: 20, 60: 90} {
		s := &snapshot{table: routing.NewTable(1).Split(1, routing.Half{Shard: 2, Middle: 1 << 63, Index: 50})}
		s.Subscription = &brokerv1.Subscription{Cursors: []*brokerv1.Cursor{cursor, cursor},
			Window: []*brokerv1.Span{{Shard: 1, Point: &brokerv1.Point{Index: leased}}}}
		if got := s.oldestNeeded(2); got != want {
			t.Errorf("with a message after entry %d of the parent: got %d, want %d", leased, got, want)
		}
	}
}

// rolledBack is a shard whose journal ends at entry 10, and whose entries do not follow the reader's place.
type rolledBack struct{ routing.Router }

func (rolledBack) Entries(
	_ context.Context, _ uint64, after routing.Place, upto uint64, _ int,
) ([]*entry.Reader, routing.Place, error) {
	return nil, routing.Place{Index: upto, Data: after.Data}, nil
}

func TestScanReportsARollback(t *testing.T) {
	for _, index := range []uint64{5, 15} {
		b := New(nil, rolledBack{}, shardcall.SystemClock{})
		cursors := []*brokerv1.Cursor{{Point: &brokerv1.Point{Index: index, Data: index}}}
		p := &pull{Broker: b, reader: &reader{}, watcher: b.newWatcher(), initial: cursors,
			state: &snapshot{Subscription: &brokerv1.Subscription{Cursors: cursors}}}
		p.watcher.done(1, routing.Place{Index: 10, Data: 10}, nil)
		p.scan(t.Context(), queue.Plan{Scans: []*brokerv1.Scan{{Shard: 1, From: cursors[0].Point}}})
		if p.failed == nil || answer.Of(p.failed).Reason != answer.PositionOutOfRange {
			t.Errorf("cursor at %d: %v", index, p.failed)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add([]byte("\x0a\x03\x02\x22\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = published.Unpack(data)
		r := &newRecord{}
		r.add(&pb.Message{})
		r.add(&pb.Message{Data: data})
		got, err := published.Unpack(r.envelope().Payload)
		if err != nil || len(got) != 2 || !bytes.Equal(got[1].Data, data) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}
