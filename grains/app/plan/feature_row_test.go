package plan

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestAddFeaturesFindsColumnsByDefinition(t *testing.T) {
	changed := strings.NewReplacer("x > 0", "x > 1", "seen:", "twin: {count: e}, seen:").Replace(file)
	later, err := Compile(resolve(t, &pb.App{}, changed).Version)
	if err != nil {
		t.Fatal(err)
	}
	e := compileSource(t).Event("e")
	for reader, names := range map[*Event][]string{
		e: {"user.total", "pair.seen"}, later.Event("e"): {"pair.twin", "pair.seen"},
	} {
		for _, value := range []any{nil, int64(-300), 0.5, "text", true, now, []any{int64(1), int64(2)}} {
			got, want := &appv1.Decision{}, &appv1.Decision{Features: names, Row: &appv1.FeatureRow{}}
			for range names {
				Append(want.Row, value, aggregate.Cut)
			}
			precisions := slices.Repeat([]aggregate.Precision{aggregate.Cut}, len(e.Columns))
			reader.AddFeatures(got, e.EncodeValues(slices.Repeat(Row{value}, len(e.Columns)), precisions))
			if !proto.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	}
}
