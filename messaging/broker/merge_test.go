package broker

import (
	"context"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// journals has, for each shard, the journal time of the only record of each entry. Zero is an entry without data.
type journals struct {
	routing.Router
	times [][]int64
	table routing.Table
}

func (j journals) Table() routing.Table { return j.table }

func (j journals) Read(shard uint64, r *actors.Read) error {
	end := uint64(len(j.times[shard-1]))
	r.Tail.Place = routing.Place{Index: end, Data: end}
	r.Done(r)
	return nil
}

func (j journals) Entries(_ context.Context, shard uint64, after routing.Place, upto uint64, _ int,
) (entries []*entry.Reader, _ routing.Place, _ error) {
	for after.Index < upto {
		at := j.times[shard-1][after.Index]
		if after.Index++; at == 0 {
			continue
		}
		var b entry.Builder
		b.Reset(at)
		b.Append(&entry.Record{Type: entry.Input, Kind: "k", Key: []byte("a"), Event: "e", Time: at})
		r, err := entry.Open(b.Close(entry.Header{Lineage: shard, Index: after.Index, Previous: after.Data}))
		if err != nil {
			return nil, after, err
		}
		entries, after.Data = append(entries, r), after.Index
	}
	return entries, after, nil
}

// mergeRound returns a merge of two shards, in a round that started at time 100 and covers all entries.
func mergeRound(resumed []*brokerv1.Point, times ...[]int64) *Merge {
	m := New(&grains.Catalog{}, journals{times: times}, nil).Merge(Source{}, 0, []*brokerv1.Point{{}, {}}, resumed)
	m.table, m.roundStart = routing.NewTable(2), 100
	for i, shard := range times {
		end := uint64(len(shard))
		m.heads = append(m.heads, &head{shard: uint64(i + 1), end: &brokerv1.Point{Index: end, Data: end}})
	}
	return m
}

// Shard 2 was unavailable until time 130. What shard 1 received meanwhile is still unread.
func TestMergeTimeStaysWithinTheRound(t *testing.T) {
	m := mergeRound([]*brokerv1.Point{{}, {}}, []int64{90}, []int64{80, 130})
	caughtUp, err := m.Read(t.Context(), func(*entry.Header, *entry.Record, bool) (bool, error) { return true, nil })
	if !caughtUp || err != nil || m.Time != 100 {
		t.Errorf("read up to time %d, want 100; caught up: %v, error: %v", m.Time, caughtUp, err)
	}
}

func TestMergeReadsFromTheNewOwnerAfterASplit(t *testing.T) {
	backlog := []int64{10, 20}
	router := &journals{times: [][]int64{backlog, backlog}, table: routing.NewTable(1)}
	b := New(&grains.Catalog{}, router, shardcall.SystemClock{})
	m := b.Merge(Source{}, 0, []*brokerv1.Point{{}}, []*brokerv1.Point{{}})
	for i, want := range backlog {
		shard, visited := uint64(i+1), false
		_, err := m.Read(t.Context(), func(h *entry.Header, r *entry.Record, _ bool) (bool, error) {
			if visited = true; r.Time != want || h.Lineage != shard {
				t.Errorf("got time %d from shard %d, want %d from shard %d", r.Time, h.Lineage, want, shard)
			}
			return false, nil
		})
		if err != nil || !visited {
			t.Fatalf("visited: %v, error: %v", visited, err)
		}
		router.table = routing.NewTable(1).Split(1, routing.Half{Shard: 2, Middle: routing.Hash("k", []byte("a")), Index: 2})
	}
}

// No window closes while a merge repeats, so the backlog of shard 2 must not be read in that state.
func TestMergeStopsRepeatingAtThePointOfResumption(t *testing.T) {
	m := mergeRound([]*brokerv1.Point{{Index: 2, Data: 1}, {}}, []int64{10, 0, 90}, []int64{20, 30})
	for _, want := range []int64{10, 20} {
		_, err := m.Read(t.Context(), func(_ *entry.Header, r *entry.Record, repeated bool) (bool, error) {
			if r.Time != want || repeated != (want == 10) {
				t.Errorf("got time %d, repeated: %v; want time %d", r.Time, repeated, want)
			}
			return false, nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if m.Repeating() {
		t.Error("still repeating")
	}
}

func TestViewHoldsBothHalvesOfASplit(t *testing.T) {
	table := routing.NewTable(1).Split(1, routing.Half{Shard: 2, Middle: 1 << 63, Index: 50})
	d := &viewv1.Definition{Start: &brokerv1.Seek{Points: []*brokerv1.Point{{Index: 10}}}}
	if got := oldestOfView(d, &viewv1.State{}, table, 2); got != 10 {
		t.Errorf("before the first commit: got %d, want 10", got)
	}
	for oldest, want := range map[uint64]uint64{20: 20, 60: 50} {
		c := &viewv1.Checkpoint{Oldest: []*brokerv1.Point{{Index: oldest}}}
		if got := oldestOfView(d, &viewv1.State{Checkpoint: c}, table, 2); got != want {
			t.Errorf("with a window after entry %d of the parent: got %d, want %d", oldest, got, want)
		}
	}
}

func TestMergeKeepsExpiredTombstones(t *testing.T) {
	m := &Merge{expiredBefore: 2}
	if m.skipsExpired(&entry.Record{Type: entry.Tombstone, Time: 1}) {
		t.Error("an open window would keep the rows of the deleted grain")
	}
}
