package aggregate_test

import (
	"bytes"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A text that a later update has displaced can still be in the packed series, or in an earlier update of the tail.
func TestEraserFindsEveryTextInPackedBytes(t *testing.T) {
	shape := &pb.Shape{Id: 1, AllTime: true, KeepLast: 1, Texts: true}
	layout := aggregate.CompactLayout(encoded(&pb.Layout{Revision: 1, LastSeries: 1, Shapes: []*pb.Shape{shape}}))
	for position := range int64(6) {
		e, next := &pb.Entity{}, layout
		for i := range position + 3 {
			text := "bob"
			if i == position {
				text = "ann"
			}
			var b aggregate.Builder
			b.Add(1, aggregate.NewSample(shape, epoch+2*i*day, text))
			aggregate.Change(e, true, next, b.Update.Samples, nil)
			next = nil

			found, state := false, &pb.Entity{Packed: bytes.Clone(e.Packed)}
			err := aggregate.Eraser{Erases: func(_ uint32, text string) bool {
				found = found || text == "ann"
				return text == "ann"
			}}.Entity(state)
			aggregate.Change(state, true, nil, nil, nil)
			if err != nil || found != bytes.Contains(e.Packed, []byte("ann")) || bytes.Contains(state.Packed, []byte("ann")) {
				t.Errorf("%v: found is %v in %q, which becomes %q", err, found, e.Packed, state.Packed)
			}
		}
	}
}
