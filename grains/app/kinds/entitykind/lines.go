package entitykind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The turn that settles an event sends its lines to its own grain. Sends arrive exactly once, so a stored parent gets
// all its lines, and a duplicate or a conflict, which has no turn, gets none.

// maxDirectLines leaves room for the other effects of the parent's turn.
const maxDirectLines = 100

// LineHops returns the number of consecutive sends that take an event's lines to their turns.
func LineHops(lines int) int {
	if lines > maxDirectLines {
		return 2
	}
	return min(lines, 1)
}

func sendLines(t *grains.Turn, groups []*pb.Lines) {
	direct := plan.CountLines(groups) <= maxDirectLines
	for _, g := range groups {
		if direct {
			sendGroup(t, g)
		} else {
			t.Send(t.Grain().String(), g)
		}
	}
}

func sendGroup(t *grains.Turn, g *pb.Lines) {
	for _, line := range plan.ExpandLines(g) {
		t.Send(t.Grain().String(), line)
	}
}

func expandLines(t *grains.Turn, s *pb.Entity, g *pb.Lines) error {
	if lostParent(s, g.Shared) {
		return dropChild(t, s)
	}
	sendGroup(t, g)
	return nil
}
