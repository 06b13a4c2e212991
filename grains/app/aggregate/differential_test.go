package aggregate_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// randomUpdates returns updates of three series. The last has integers of every encoded length.
func randomUpdates(r *rand.Rand, count int) (layout *pb.Layout, updates [][]byte) {
	first, second := randomStream(r, count), randomStream(r, count)
	second.shape.Id = 2
	layout = &pb.Layout{Revision: 1, LastSeries: 3,
		Shapes: []*pb.Shape{first.shape, second.shape, {Id: 3, Windows: []int64{day}, Moments: true}}}
	for n := range count {
		var b aggregate.Builder
		for _, s := range []stream{first, second} {
			if r.IntN(8) > 0 {
				b.Add(s.shape.Id, aggregate.NewSample(s.shape, s.events[n].time, s.events[n].value))
			}
		}
		b.Add(3, aggregate.Sample{Time: first.events[n].time, Value: int64(r.Uint64()) >> r.IntN(64)})
		updates = append(updates, b.Update.Samples)
	}
	return layout, updates
}

func wireForm(e *pb.Entity) []byte {
	data, _ := e.MarshalVT()
	return data
}

func reloaded(t *testing.T, e *pb.Entity) *pb.Entity {
	loaded := &pb.Entity{}
	err := loaded.UnmarshalVT(wireForm(e))
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

// checkRead compares a read of held updates with a copy of a plain entity that got them.
func checkRead(t *testing.T, e, plain *pb.Entity, held [][]byte) {
	want, before := reloaded(t, plain), wireForm(e)
	for _, samples := range held {
		aggregate.Set{Series: &want.Series}.Apply(&pb.Update{Samples: samples})
	}
	aggregate.Read(e, held, func(view *pb.Entity) {
		if !bytes.Equal(wireForm(view), wireForm(want)) {
			t.Fatalf("with %d held updates:\ngot  %v\nwant %v", len(held), view, want)
		}
	})
	if !bytes.Equal(wireForm(e), before) {
		t.Fatal("the read has changed the entity")
	}
}

func TestHeldEventBorrowsTheColumns(t *testing.T) {
	e := &pb.Entity{Layout: cardLayout}
	for i := range int64(5) {
		aggregate.Change(e, false, nil, payment(epoch+i, i, "a"), nil)
	}
	aggregate.Read(e, [][]byte{payment(epoch+5, 5, "a")}, func(view *pb.Entity) {
		if times := view.Series[0].Times; len(times) != 6 || &times[0] != &e.Series[0].Times[0] {
			t.Errorf("the read has a copy with the times %v", times)
		}
	})
}

func TestWindowSkipsAnOverlappingTile(t *testing.T) {
	e := &pb.Entity{Series: []*pb.Series{{Id: 1, Tiles: []*pb.Tile{{First: 1, Last: 2, Count: 1},
		{First: 11, Last: 12, Count: 2}, {First: 13, Last: 40, Count: 4}, {First: 14, Last: 15, Count: 8}}}}}
	before := wireForm(e)
	got, _ := aggregate.Evaluate(e, &pb.Query{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_COUNT, Window: 10}, 20)
	if got != int64(2+8) || !bytes.Equal(wireForm(e), before) {
		t.Errorf("counted %v in %v", got, e)
	}
}

// A packed entity that stays in memory, one that is loaded for each update, and an unpacked one must agree.
func FuzzFormsAgree(f *testing.F) {
	for seed := range uint64(12) {
		f.Add(seed, uint16(3+10*seed*seed))
	}
	f.Fuzz(func(t *testing.T, seed uint64, count uint16) {
		r := rand.New(rand.NewPCG(seed, 2))
		layout, updates := randomUpdates(r, int(count%1500))
		resident, loaded, plain := &pb.Entity{Layout: layout}, &pb.Entity{Layout: layout}, &pb.Entity{Layout: layout}
		for n, samples := range updates {
			if n < 3 || r.IntN(30) == 0 {
				held := slices.Clone(updates[n:min(len(updates), n+r.IntN(20))])
				slices.Reverse(held[r.IntN(len(held)+1):])
				checkRead(t, resident, plain, held)
				checkRead(t, plain, plain, held)
			}
			aggregate.Change(resident, true, nil, samples, nil)
			aggregate.Change(loaded, true, nil, samples, nil)
			aggregate.Change(plain, false, nil, samples, nil)
			if !bytes.Equal(resident.Packed, loaded.Packed) {
				t.Fatalf("update %d: the state depends on whether it was loaded", n)
			}
			if len(loaded.Packed) > 0 {
				loaded = reloaded(t, loaded)
			}
		}
		checkRead(t, loaded, plain, nil)
	})
}
