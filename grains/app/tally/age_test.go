package tally

import (
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestAgesOutliveTheirDaysInBoundedSpace(t *testing.T) {
	const days = 3 * MaxDays
	s, d := &pb.Tally{}, &appv1.Decision{Outcome: "approve"}
	for day := range int64(days) {
		Add(s, &pb.Count{Day: day, Decision: d})
		Add(s, &pb.Count{Day: day, Decision: d, FalseLabels: []uint32{1}})
	}
	Shrink(s, 1<<20)
	Add(s, &pb.Count{Day: 3, Decision: d, Retracted: true})
	c := s.Versions[0].Cells[0]
	before, since := Unresolved(c, 1, days-365)
	if kept := max(len(c.Passed.Days), len(c.Labels[0].Resolved.Days)); before != days-366 || since != 365 ||
		kept > MaxDays+2 {
		t.Errorf("got %d mature and %d immature decisions in %d days", before, since, kept)
	}
}
