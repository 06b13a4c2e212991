package tally

import (
	"slices"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Nothing is sent when an event matures. A cell counts by day instead, so that a reader can apply any age of maturity.

// Unresolved counts the decisions of a cell that can mature for a label: those that are not stopped, labelled or void.
// It returns the number before a day, and that of the others.
func Unresolved(c *pb.Cell, label uint32, day int64) (before, since int64) {
	before, since = splitAt(c.Passed, day)
	for _, l := range c.Labels {
		if l.Label == label {
			resolvedBefore, resolvedSince := splitAt(l.Resolved, day)
			before -= resolvedBefore
			since -= resolvedSince
		}
	}
	return max(0, before), max(0, since) // a label may reach its tally before the decision does
}

func splitAt(counts *pb.DayCounts, day int64) (before, since int64) {
	for i, n := range counts.GetCounts() {
		if counts.Days[i] < day {
			before += n
		} else {
			since += n
		}
	}
	return before, since
}

func addAge(c *pb.Cell, e *pb.Count) {
	c.LabelDay = max(c.LabelDay, e.LabelDay)
	switch change := e.Change; {
	case e.Decision.Stopped:
	case change != nil:
		l := labelOf(c, change.Label)
		l.Resolved = addOnDay(l.Resolved, e.Day, change.Positives+change.Negatives+change.Voided)
	case e.Retracted:
		c.Passed = addOnDay(c.Passed, e.Day, -1)
	default:
		c.Passed = addOnDay(c.Passed, e.Day, 1)
	}
}

// addOnDay takes and returns nil for no counts.
func addOnDay(counts *pb.DayCounts, day, n int64) *pb.DayCounts {
	if counts == nil {
		counts = &pb.DayCounts{}
	}
	i, found := slices.BinarySearch(counts.Days, day)
	if !found {
		counts.Days, counts.Counts = slices.Insert(counts.Days, i, day), slices.Insert(counts.Counts, i, 0)
	}
	counts.Counts[i] += n
	if counts.Counts[i] == 0 {
		counts.Days, counts.Counts = slices.Delete(counts.Days, i, i+1), slices.Delete(counts.Counts, i, i+1)
	}
	if len(counts.Days) == 0 {
		return nil
	}
	return counts
}

func mergeDays(counts, from *pb.DayCounts) *pb.DayCounts {
	for i, day := range from.GetDays() {
		counts = addOnDay(counts, day, from.Counts[i])
	}
	return counts
}

func mergeAges(c, from *pb.Cell) {
	c.Passed = mergeDays(c.Passed, from.Passed)
	c.LabelDay = max(c.LabelDay, from.LabelDay)
	for _, other := range from.Labels {
		l := labelOf(c, other.Label)
		l.Resolved = mergeDays(l.Resolved, other.Resolved)
	}
}

// foldAges bounds the cells of the versions: the days that the tally has dropped count as one.
func foldAges(s *pb.Tally) {
	first := s.FirstDay
	if len(s.Days) >= MaxDays {
		first = s.Days[0].Day
	}
	for _, v := range s.Versions {
		for _, c := range v.Cells {
			c.Passed = foldBefore(c.Passed, first)
			for _, l := range c.Labels {
				l.Resolved = foldBefore(l.Resolved, first)
			}
		}
	}
}

func foldBefore(counts *pb.DayCounts, day int64) *pb.DayCounts {
	n, _ := slices.BinarySearch(counts.GetDays(), day)
	if n == 0 {
		return counts
	}
	sum, _ := splitAt(counts, day)
	return addOnDay(&pb.DayCounts{Days: counts.Days[n:], Counts: counts.Counts[n:]}, day-1, sum)
}
