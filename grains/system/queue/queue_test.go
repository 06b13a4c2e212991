package queue

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// model drives a subscription over one shard, whose journal has one record per entry.
type model struct {
	*testing.T
	state   *brokerv1.Subscription
	kind    *grains.Definition
	seq     uint64
	now     int64
	journal [][]uint32 // keys
}

func newModel(t *testing.T) *model {
	return &model{T: t, kind: subscriptionKind.MustDefine(), state: &brokerv1.Subscription{
		Cursors: []*brokerv1.Cursor{{Point: &brokerv1.Point{}}},
		Config: &brokerv1.Config{Settings: &pb.Subscription{
			LeaseDuration: durationpb.New(time.Hour),
			MinBackoff:    durationpb.New(time.Second), MaxBackoff: durationpb.New(5 * time.Second),
		}},
	}}
}

func (m *model) run(event proto.Message) *brokerv1.Result {
	m.seq++
	typ, _ := m.kind.Event(string(proto.MessageName(event)))
	out := new(grains.Runner).Run(typ, grains.Input{Seq: m.seq, Now: m.now}, m.state, event)
	packed, result := &anypb.Any{}, &brokerv1.Result{}
	if err := cmp.Or(out.Err, proto.Unmarshal(out.Reply, packed)); err != nil {
		m.Fatal(err)
	}
	if err := result.UnmarshalVT(packed.Value); err != nil || result.Reason != "" {
		m.Fatal(err, result)
	}
	return result
}

// prepare scans as a gateway does.
func (m *model) prepare(limit, entries int) *brokerv1.Claim {
	claim := &brokerv1.Claim{Shards: 1, MaxMessages: uint32(limit), Scans: NewPlan(m.state, m.now, "", limit).Scans}
	for _, scan := range claim.Scans {
		end := &brokerv1.Point{Index: uint64(min(int(scan.From.Index)+entries, len(m.journal)))}
		if scan.To == nil || Before(end, scan.To) {
			scan.To = end
		}
		for index := scan.From.Index; index < end.Index; index++ {
			var span *brokerv1.Span
			for i, key := range m.journal[index] {
				p, parked := &brokerv1.Point{Index: index, Item: uint32(i)}, m.state.Cursors[0].Parked[key] != nil
				switch {
				case scan.Only == nil && parked:
					span, scan.Skipped = nil, slices.Compact(append(scan.Skipped, key))
				case scan.Only != nil && !slices.Contains(scan.Only, key), !Before(p, scan.To):
					span = nil
				case span == nil:
					span = &brokerv1.Span{Point: p}
					scan.Spans = append(scan.Spans, span)
					fallthrough
				default:
					span.Sizes, span.Keys = append(span.Sizes, 1), append(span.Keys, key)
				}
			}
		}
	}
	return claim
}

// TestRacingScans applies claims late and out of order while keys are parked and resumed.
func TestRacingScans(t *testing.T) {
	parked := 0
	for seed := range uint64(10) {
		m, rnd := newModel(t), rand.New(rand.NewPCG(seed, 0))
		unread, left := map[uint32][][2]int{}, 0
		for index := range 150 {
			keys := slices.Concat(
				slices.Repeat([]uint32{1 + rnd.Uint32N(3)}, 100), slices.Repeat([]uint32{1 + rnd.Uint32N(6)}, 100))
			for i, key := range keys {
				unread[key], left = append(unread[key], [2]int{index, i}), left+1
			}
			m.journal = append(m.journal, keys)
		}
		claims, acks := make([]*brokerv1.Claim, 6), []*brokerv1.Ack(nil)
		for step := 0; left > 0; step++ {
			if step > 5000 {
				t.Fatalf("seed %d: %d messages were never delivered", seed, left)
			}
			slot := rnd.IntN(1 + rnd.IntN(len(claims)))
			result := m.run(cmp.Or(claims[slot], &brokerv1.Claim{MaxMessages: 1}))
			claims[slot], parked = m.prepare(1+rnd.IntN(5000), 1+rnd.IntN(15)), parked+len(m.state.Cursors[0].Parked)
			var ids []uint64
			for _, span := range result.Spans {
				for i := range span.Sizes {
					got := [2]int{int(span.Point.Index), int(span.Point.Item) + i}
					key := m.journal[got[0]][got[1]]
					if len(unread[key]) == 0 || unread[key][0] != got {
						t.Fatalf("seed %d: message %v of key %d is out of order", seed, got, key)
					}
					unread[key], left, ids = unread[key][1:], left-1, append(ids, span.First+uint64(i))
				}
			}
			if ids != nil {
				acks = append(acks, &brokerv1.Ack{Lease: result.Id, Ranges: NewRanges(ids)})
			}
			if i := rnd.IntN([]int{40, 1}[step/20%2]); i < len(acks) {
				m.run(acks[i])
				acks = slices.Delete(acks, i, i+1)
			}
		}
	}
	if parked == 0 {
		t.Error("no key was ever parked")
	}
}

func TestStateIsBoundedWithoutAcks(t *testing.T) {
	for key, want := range []int{MaxWindow, 3000} { // unordered, and one key
		m, leased := newModel(t), 0
		m.journal = slices.Repeat([][]uint32{slices.Repeat([]uint32{uint32(key)}, 300)}, 1000)
		for range 100 {
			for _, span := range m.run(m.prepare(3000, 10)).Spans {
				leased += len(span.Sizes)
			}
		}
		if size := m.state.SizeVT(); leased != want || size > 6*(want+parkTotal) {
			t.Errorf("key %d: %d messages are leased and the state has %d bytes", key, leased, size)
		}
	}
}

func TestBackoffDoubles(t *testing.T) {
	m := newModel(t)
	m.journal = [][]uint32{{1}}
	for _, seconds := range []int64{1, 2, 4, 5, 5} {
		m.run(&brokerv1.Nack{Lease: m.run(m.prepare(1, 1)).Id, Ranges: []uint64{1, 2}})
		if m.now += seconds*1e6 - 1; m.run(m.prepare(1, 1)).Id != 0 {
			t.Fatalf("redelivered before %d s", seconds)
		}
		m.now++
	}
}

func TestPoisonMessageDoesNotDeadLetterItsBatch(t *testing.T) {
	m := newModel(t)
	m.journal, m.state.Config.Settings.MaxAttempts, m.state.Config.DeadLetters = [][]uint32{{0, 0, 0}}, 1, &pb.Topic{}
	for range 2 { // the batch, then its first message alone
		m.run(m.prepare(3, 1))
		m.run(&brokerv1.Release{Disconnected: true})
	}
	if w := m.state.Window; len(w) != 2 || len(w[0].Sizes) != 1 || w[0].Dead == "" || w[1].Dead != "" {
		t.Errorf("window: %v", w)
	}
}
