package aggregate_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// checkWhole reads a value back from a packed entity, in which it replaces another.
func checkWhole(t *testing.T, input appv1.Type, value, want any, precision aggregate.Precision) {
	t.Helper()
	var b aggregate.Builder
	b.Add(1, aggregate.NewWhole(epoch, "", int64(7)))
	b.Add(1, aggregate.NewWhole(epoch, "", value))
	e := &pb.Entity{}
	aggregate.Change(e, true, nil, b.Update.Samples, nil)
	aggregate.Read(e, nil, func(view *pb.Entity) {
		q := &pb.Query{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_LAST, Input: input, Whole: true}
		got, gotPrecision := aggregate.Evaluate(view, q, epoch)
		if !reflect.DeepEqual(got, want) || gotPrecision != precision {
			t.Errorf("got %#v with precision %d, want %#v", got, gotPrecision, want)
		}
	})
}

func FuzzWholeValues(f *testing.F) {
	f.Add("", int64(0))
	f.Add("\x00", int64(-1<<63))
	f.Add("l2:sé", int64(1<<63-1))
	f.Fuzz(func(t *testing.T, text string, n int64) {
		for input, v := range map[appv1.Type]any{appv1.Type_TYPE_STRING: aggregate.Truncate(text), appv1.Type_TYPE_INT: n,
			appv1.Type_TYPE_DOUBLE: float64(n) / 7, appv1.Type_TYPE_BOOL: n > 0,
			appv1.Type_TYPE_TIME: time.UnixMicro(n / 2).UTC()} {
			for _, value := range []any{nil, v, []any{}, []any{v, v}} {
				checkWhole(t, input, value, value, aggregate.Exact)
			}
		}
	})
}

func TestLongWholeValuesAreCut(t *testing.T) {
	longest := strings.Repeat("x", aggregate.MaxTextBytes)
	checkWhole(t, appv1.Type_TYPE_STRING, longest+"y", longest, aggregate.Cut)
	checkWhole(t, appv1.Type_TYPE_STRING, []any{longest + "y", "z"}, []any{longest, "z"}, aggregate.Cut)
	checkWhole(t, appv1.Type_TYPE_STRING, slices.Repeat([]any{longest}, 16), nil, aggregate.Cut)
}
