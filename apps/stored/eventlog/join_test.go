package eventlog

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A batch gives its events one arrival, and two of them may be equal.
func TestJoinTellsTheEventsOfABatchApart(t *testing.T) {
	page := &scan.Page{}
	add := func(payload proto.Message, routing *pb.Routing) {
		row := recordOf(payload, routing)
		row.Key, row.Seq, row.Time = []byte("a/card/1"), uint64(len(page.Rows)+1), 7
		page.Rows = append(page.Rows, row)
	}
	twin, late := &pb.Event{Json: "twin"}, &pb.Event{Json: "late"}
	add(twin, &pb.Routing{Provisional: true})
	add(twin, &pb.Routing{Provisional: true})
	add(late, &pb.Routing{Provisional: true, Undecided: true, Id: "x"})
	add(&pb.Recheck{Event: late, Arrived: 7, Id: "x"}, &pb.Routing{Judgment: &pb.Judgment{Values: []byte("served")}})
	add(&pb.Recheck{Event: twin, Arrived: 7}, &pb.Routing{Provisional: true})
	add(&pb.Recheck{Event: twin, Arrived: 7}, &pb.Routing{})
	add(&pb.Event{Mark: &pb.Mark{Arrived: 7, Seq: 3, Supplied: []byte("supplied")}}, &pb.Routing{})
	add(&pb.Event{Mark: &pb.Mark{Arrived: 6, Seq: 3, Supplied: []byte("of an erased event")}}, &pb.Routing{})

	want := []string{`1 [5] true "" ""`, `2 [6] false "" ""`, `3 [4] false "served" "supplied"`}
	for _, sortAll := range []bool{false, true} {
		join := Join{NeedsSupplied: func(e *Event) bool { return sortAll || e.Undecided }}
		var got []string
		for e, err := range join.Events(t.Context(), func(yield func(*scan.Page, error) bool) { yield(page, nil) }) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf("%d %v %v %q %q", e.Seq, e.Rechecks, e.Provisional, e.Values, e.Supplied))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
