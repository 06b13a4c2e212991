package scan

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Spans have microseconds, and requests nanoseconds.
func TestSpanFilterKeepsEverySelectedRecord(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	nanos := func() int64 { return random.Int64N(41)*250 - 5000 }
	skipped := 0
	for range 5000 {
		r := &Request{Source: Events, Name: "cart", Keys: Prefix("a/"), EventTime: Interval{nanos(), nanos()}}
		record := &entry.Record{Type: entry.Input, Kind: "cart", Key: []byte("a/b"), Time: 2, EventTime: nanos()}
		if newSpanFilter(r).Wants(segment.SpanOf(record), record.Time, record.Time) {
			continue
		}
		skipped++
		if rows, _ := Extract(r, 1, 1, record, nil); len(rows) > 0 {
			t.Fatalf("%+v skips a record at %d", r.EventTime, record.EventTime)
		}
	}
	if skipped < 1000 {
		t.Errorf("only %d records were skipped", skipped)
	}
}

func TestHintsSurviveTheWire(t *testing.T) {
	want := Request{ValueFields: []int32{1}, DecisionFields: []int32{2},
		AppEvents: []AppEvents{{App: "a", Type: "b", Marks: true, EventTime: Interval{1, 2}, Time: Interval{3, 4}}}}
	if got := requestOf(want.toProto()); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestProjectValue(t *testing.T) {
	value, _ := proto.Marshal(&pb.Routing{Applied: 1, Time: 2, Id: "a",
		Judgment: &pb.Judgment{Values: []byte("values"), Decision: &appv1.Decision{Id: "a", Outcome: "review"}}})
	r := Request{ValueFields: []int32{2, wire.RoutingJudgment}, DecisionFields: []int32{2}}
	got, want := &pb.Routing{}, &pb.Routing{Time: 2, Judgment: &pb.Judgment{Decision: &appv1.Decision{Outcome: "review"}}}
	err := proto.Unmarshal(r.projectValue(nil, value), got)
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v: %v", got, err)
	}
}
