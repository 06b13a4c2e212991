package aggregate

import (
	"fmt"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestStreaks(t *testing.T) {
	// One event per second from second 1. An x is labelled true 3 s later, and a w is then withdrawn.
	for events, want := range map[string]string{
		"......":      "[0 <nil> <nil>]",
		"x.xx......":  "[2 7 3]",
		"xxwx...":     "[1 3 0]",
		"xx....xx":    "[2 7 3]",
		".xxx.w.....": "[3 9 4]",
	} {
		e := &pb.Entity{Layout: &pb.Layout{Shapes: []*pb.Shape{{Id: 1, Labels: true, Windows: []int64{60e6}}}}}
		for i, event := range events {
			at := int64(i+1) * 1e6
			if Of(e).Add(1, Sample{Time: at}); event != '.' {
				Of(e).Add(1, NewMark(at, &pb.Label{Value: true, Time: at + 3e6}))
			}
			if event == 'w' {
				Of(e).Add(1, NewMark(at, &pb.Label{Time: at + 3e6}))
			}
		}
		var got []any
		for _, a := range []appv1.Aggregate{appv1.Aggregate_AGGREGATE_STREAK, appv1.Aggregate_AGGREGATE_SINCE_STREAK,
			appv1.Aggregate_AGGREGATE_CLEAN} {
			value, _ := Evaluate(e, &pb.Query{Series: 1, Aggregate: a, Window: 60e6, Labels: true}, int64(len(events))*1e6)
			got = append(got, value)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: streak, since_streak and clean are %v, want %s", events, got, want)
		}
	}
}
