package aggregate_test

import (
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func encoded(m proto.Message) []byte {
	data, _ := proto.Marshal(m)
	return data
}

// cardLayout counts payments for a week, keeps their amounts for 30 days, and their shops for a week.
var cardLayout = &pb.Layout{Revision: 1, LastSeries: 3, Shapes: []*pb.Shape{
	{Id: 1, Windows: []int64{10 * minute, day, 7 * day}},
	{Id: 2, Windows: []int64{day, 7 * day, 30 * day}, Moments: true},
	{Id: 3, Windows: []int64{7 * day}, Distinct: true},
}}

func payment(at, cents int64, shop string) []byte {
	var b aggregate.Builder
	for i, value := range []any{nil, cents, shop} {
		b.Add(uint32(i+1), aggregate.NewSample(cardLayout.Shapes[i], at, value))
	}
	return b.Update.Samples
}

func TestPackingChangesNothing(t *testing.T) {
	var packed, grown int
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		layout, streams := &pb.Layout{Revision: 1, LastSeries: 3}, make([]stream, 3)
		for i := range streams {
			streams[i] = randomStream(r, 450)
			streams[i].shape.Id = uint32(i + 1)
			layout.Shapes = append(layout.Shapes, streams[i].shape)
		}
		small, plain := &pb.Entity{}, &pb.Entity{}
		for n := range 450 {
			var b aggregate.Builder
			for _, s := range streams {
				at := streams[r.IntN(2)*int(s.shape.Id-1)].events[n].time // some series share the time
				if r.IntN(8) > 0 {
					b.Add(s.shape.Id, aggregate.NewSample(s.shape, at, s.events[n].value))
				}
			}
			var next []byte
			switch n {
			case int(seed % 3 * 3):
				next = encoded(layout)
			case 440:
				next = encoded(&pb.Layout{Revision: 2, LastSeries: 3, Shapes: layout.Shapes[1:]})
			}
			if seed%2 == 1 {
				next = aggregate.CompactLayout(next)
			}
			aggregate.Change(small, true, next, b.Update.GetSamples(), nil)
			aggregate.Change(plain, false, next, b.Update.GetSamples(), nil)
			if n > 8 && n%16 != 0 {
				continue
			} else if len(small.Packed) > 0 {
				packed++
			} else {
				grown++
			}
			unpacked := proto.CloneOf(small)
			if err := aggregate.Unpack(unpacked); err != nil || !proto.Equal(unpacked, plain) {
				t.Fatalf("seed %d, update %d: %v\ngot  %v\nwant %v", seed, n, err, unpacked, plain)
			}
		}
	}
	if packed == 0 || grown == 0 {
		t.Errorf("%d states were packed, and %d too large", packed, grown)
	}
}

func TestReadAddsUpdatesToACopy(t *testing.T) {
	for _, payments := range []int64{0, 5, 3 * aggregate.MaxSamples} {
		e := &pb.Entity{}
		for i := range payments {
			aggregate.Change(e, true, encoded(cardLayout), payment(epoch+i*minute, i, "a"), nil)
		}
		before, count := proto.CloneOf(e), &pb.Query{Series: 1, Aggregate: 1, Window: 7 * day}
		held := [][]byte{payment(epoch+1, 1, "b"), payment(epoch+3*day, 1, "c")}
		aggregate.Read(e, held, func(view *pb.Entity) {
			if got, _ := aggregate.Evaluate(view, count, epoch+3*day); got != payments+2 {
				t.Errorf("%d payments and 2 held ones count as %v", payments, got)
			}
		})
		if !proto.Equal(e, before) {
			t.Errorf("the read has changed an entity with %d payments", payments)
		}
	}
}

func newCard(r *rand.Rand, payments int64) *pb.Entity {
	e := &pb.Entity{Layout: cardLayout}
	for i := range payments {
		at := epoch + i*day/2 + r.Int64N(day/2)
		samples := payment(at, r.Int64N(20_000), fmt.Sprint(int(math.Pow(500, r.Float64()))))
		aggregate.Change(e, true, nil, samples, nil)
	}
	return e
}

func TestCardIsSmall(t *testing.T) {
	card := newCard(rand.New(rand.NewPCG(1, 1)), 130)
	if size := cap(card.Packed); size == 0 || size > 1600 || card.Series != nil || card.Layout != nil {
		t.Errorf("a card with two payments a day takes %d bytes: %v", size, card)
	}
}

// Stored states and their digests depend on these bytes.
func TestPackedFormatIsStable(t *testing.T) {
	e := &pb.Entity{}
	for i, at := range []int64{0, 20 * day, 20*day + second, 20*day + second} {
		aggregate.Change(e, true, encoded(cardLayout), payment(epoch+at, int64(100*i), fmt.Sprint(i%2)), nil)
	}
	const want = "43080110031a1508011211808c8d9e0280c0ddeec10280c08e87cd111a180802121280c0ddeec10280c08e87cd118080" +
		"f5f9b74b28011a0c0803120680c08e87cd1130016f00000003c0843d80c0f9ef0c80f8d2010203010302163214088080" +
		"b0d1b5f38803108080b0d1b5f388031801010100020400000001010000c8019003d804030304163214088080b0d1b5f3" +
		"8803108080b0d1b5f38803180101010000d7ecd49fb9e2f6cb900100d8bfa5a482c2abb4c60102"
	if got := hex.EncodeToString(e.Packed); got != want {
		t.Errorf("got %s", got)
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(newCard(rand.New(rand.NewPCG(1, 1)), 3).Packed)
	f.Add(newCard(rand.New(rand.NewPCG(1, 1)), 40).Packed)
	f.Fuzz(func(t *testing.T, data []byte) {
		e := &pb.Entity{Packed: data}
		if aggregate.Unpack(e) != nil {
			return
		}
		for _, s := range e.Series {
			if len(s.Times) != len(s.Values) || len(s.Texts) > 0 && len(s.Texts) != len(s.Times) {
				t.Errorf("the columns of %v differ in length", s)
			}
		}
	})
}
