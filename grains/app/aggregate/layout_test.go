package aggregate_test

import (
	"encoding/hex"
	"math"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Journals and stored states depend on these bytes.
func TestCompactLayoutIsStable(t *testing.T) {
	layout := proto.CloneOf(cardLayout)
	layout.Shapes = append(layout.Shapes, &pb.Shape{Id: 300, Windows: []int64{second, 120 * minute}, KeepLast: 5})
	fields := layout.Shapes[0].ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); field.Kind() == protoreflect.BoolKind {
			shape := &pb.Shape{Id: uint32(300 + i)}
			shape.ProtoReflect().Set(field, protoreflect.ValueOfBool(true))
			layout.Shapes = append(layout.Shapes, shape)
		}
	}
	compact := aggregate.CompactLayout(encoded(layout))
	const want = "0001030100032a041c010803041c780110011c" + // the card
		"a9020105028392f4010902020001040001080001100001800100018002000220000140000180040001800800"
	if got := hex.EncodeToString(compact); got != want {
		t.Errorf("got %s", got)
	}
	if got := aggregate.SharedLayout(compact); !proto.Equal(got, layout) {
		t.Errorf("got %v, want %v", got, layout)
	}
}

func TestFirstUpdatesGoIntoTheTail(t *testing.T) {
	e, layout := &pb.Entity{}, aggregate.CompactLayout(encoded(cardLayout))
	const first = "130001030100032a041c010803041c780110011c" + "03000000000100" +
		"17068080e0a2ebe691060008c8010cc9c69ce7cac39db15b"
	var sizes []int
	for i := range int64(4) {
		aggregate.Change(e, true, layout, payment(epoch+i*day, 100, "a"), nil)
		layout, sizes = nil, append(sizes, len(e.Packed))
		if i == 0 && hex.EncodeToString(e.Packed) != first {
			t.Errorf("got %x", e.Packed)
		}
	}
	if want := []int{51, 75, 73, 97}; !slices.Equal(sizes, want) { // the third update packs
		t.Errorf("the sizes are %v, want %v", sizes, want)
	}
}

func FuzzLayout(f *testing.F) {
	f.Add(encoded(cardLayout))
	f.Add(aggregate.CompactLayout(encoded(cardLayout)))
	f.Add(encoded(&pb.Layout{Shapes: []*pb.Shape{{Id: 2, Windows: []int64{math.MaxInt64, -1}}, {Id: 1}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		e := &pb.Entity{Packed: slices.Concat([]byte{byte(len(data))}, data, []byte{3, 0, 0, 0, 0, 1, 0})}
		if aggregate.Unpack(e) != nil || len(encoded(e.Layout)) == 0 {
			return
		}
		if got := aggregate.SharedLayout(aggregate.CompactLayout(encoded(e.Layout))); !proto.Equal(got, e.Layout) {
			t.Errorf("got %v, want %v", got, e.Layout)
		}
	})
}
