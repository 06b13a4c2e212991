package backup

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// The clocks are unrelated, so a delivery may be older than its send.
func TestCutIsTheLatestConsistentOne(t *testing.T) {
	const n, perEntry = 4, 3
	position := func(shard, i int) entry.Position {
		return entry.Position{Lineage: uint64(shard + 1), Index: uint64(i/perEntry + 1), Ordinal: uint32(i % perEntry)}
	}
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		until := []int64{math.MaxInt64, rng.Int64N(200)}[seed%2]
		var shards []*Shard
		for i := range uint64(n) {
			shards = append(shards, &Shard{ID: i + 1, End: Place{Index: 5 + rng.Uint64N(8)}})
		}
		var journals [n][]entry.Record
		var restorable [n]int // in causal order, a record is restorable if all that it depends on is
		for now := range int64(400) {
			to, from := rng.IntN(n), rng.IntN(n)
			rec := entry.Record{Type: entry.Input, Time: now + int64(to)*15}
			ok := restorable[to] == len(journals[to]) && rec.Time <= until &&
				position(to, restorable[to]).Index <= shards[to].End.Index
			if sent := len(journals[from]); sent > 0 && rng.IntN(2) == 0 {
				rec.Cause, ok = position(from, sent-1), ok && restorable[from] == sent
			}
			if journals[to] = append(journals[to], rec); ok {
				restorable[to]++
			}
		}
		got, err := findCut(shards, until, func(shard uint64, fn func(*entry.Reader) error) error {
			for i := range shards[shard-1].End.Index {
				var b entry.Builder
				for _, rec := range journals[shard-1][i*perEntry:][:perEntry] {
					b.Append(&rec)
				}
				if r, _ := entry.Open(b.Close(entry.Header{Index: i + 1})); errors.Is(fn(r), errStop) {
					break
				}
			}
			return nil
		})
		for i := range n {
			if want := position(i, restorable[i]); err != nil || got[i] != want {
				t.Fatalf("seed %d: cut %v, %v; want %v", seed, got, err, want)
			}
		}
	}
}

func TestCutLeavesNoGapInShardIDs(t *testing.T) {
	c := cut{{Lineage: 1, Index: 5}, {Lineage: 2, Index: 9}, {Lineage: 3, Index: 9}, {Lineage: 4, Index: 9}}
	c.dropUnsplit([]*Shard{{ID: 1}, {ID: 2}, {ID: 3, Parent: 1, SplitIndex: 5}, {ID: 4, Parent: 2, SplitIndex: 7}})
	if want := (cut{{Lineage: 1, Index: 5}, {Lineage: 2, Index: 7}, {Lineage: 3}, {Lineage: 4}}); !slices.Equal(c, want) {
		t.Errorf("got %v, want %v", c, want)
	}
}

func TestCutHasWhatCursorsHaveRead(t *testing.T) {
	type points = []*brokerv1.Point
	for kind, event := range map[string]func(to *brokerv1.Point) proto.Message{
		"granary.subscription": func(to *brokerv1.Point) proto.Message {
			return &brokerv1.Claim{Scans: []*brokerv1.Scan{{Shard: 2, To: to}}}
		},
		"granary.subscription take": func(to *brokerv1.Point) proto.Message {
			return &brokerv1.Take{Claim: &brokerv1.Claim{Scans: []*brokerv1.Scan{{Shard: 2, To: to}}}}
		},
		"granary.subscription ack": func(to *brokerv1.Point) proto.Message {
			return &brokerv1.Ack{Stored: points{{}, to}}
		},
		"granary.backfill": func(to *brokerv1.Point) proto.Message {
			return &entityv1.Advance{Shard: 2, Index: to.Index + uint64(to.Item)}
		},
		"granary.views": func(to *brokerv1.Point) proto.Message {
			return &viewv1.Definition{Start: &brokerv1.Seek{Points: points{{}, to}}}
		},
		"granary.view": func(to *brokerv1.Point) proto.Message {
			return &viewv1.Commit{Checkpoint: &viewv1.Checkpoint{Cursors: points{{}, to}}}
		},
	} {
		shards := []*Shard{{ID: 1, End: Place{Index: 1}}, {ID: 2, End: Place{Index: 5}}}
		var b entry.Builder
		b.Reset(0)
		for _, to := range (points{{Index: 5}, {Index: 5, Item: 1}}) {
			payload, _ := proto.Marshal(event(to))
			b.Append(&entry.Record{Type: entry.Input, Kind: strings.Fields(kind)[0], Key: []byte("s"),
				Event: string(proto.MessageName(event(to))), Payload: payload})
		}
		got, err := findCut(shards, math.MaxInt64, func(shard uint64, fn func(*entry.Reader) error) error {
			if r, _ := entry.Open(b.Close(entry.Header{Index: 1})); shard == 1 {
				_ = fn(r)
			}
			return nil
		})
		if want := (entry.Position{Lineage: 1, Index: 1, Ordinal: 1}); err != nil || got[0] != want {
			t.Errorf("%s: cut %v, %v; want %v", kind, got, err, want)
		}
	}
}
