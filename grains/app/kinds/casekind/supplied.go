package casekind

import (
	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// keepValues repeats the adjustments for the series that had no value to adjust.
func keepValues(t *grains.Turn, s *pb.Case, e *pb.KeepValues) error {
	switch sender, _ := t.Sender(); {
	case isEvent(s.Successor, sender.Key, e.Arrived):
		s.Successor.Supplied = append(s.Successor.Supplied, e.Supplied...)
	case isEvent(s.Opened, sender.Key, e.Arrived):
		s.Opened.Supplied = append(s.Opened.Supplied, e.Supplied...)
		for _, v := range s.Verdicts {
			labelsOf(t, s).SendAdjustments(v.Adjusted, e.Supplied)
		}
	default:
		dropUnused(t, s)
	}
	return nil
}
