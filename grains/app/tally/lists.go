package tally

import (
	"cmp"
	"slices"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// MaxExperiments is the number of an event's latest experiments that a tally keeps.
	MaxExperiments = 3
	// These exceed what one file can declare, and bound what renamed events and redefined labels leave behind.
	maxAllExperiments, maxListLabels = 64, 32
)

// AddList counts a list, or the change of one of its labels.
func AddList(s *pb.Tally, e *pb.ListCount) {
	_, known := slices.BinarySearchFunc(s.Lists, e, compareExperiments)
	addList(s, e)
	if !known {
		trimExperiments(s)
	}
}

func compareExperiments(a, b *pb.ListCount) int {
	return cmp.Or(cmp.Compare(a.Assignment.GetExperiment(), b.Assignment.GetExperiment()),
		strings.Compare(a.Event, b.Event))
}

func addList(s *pb.Tally, from *pb.ListCount) {
	a := from.Assignment
	c := element(&s.Lists, func(c *pb.ListCount) int {
		return cmp.Or(compareExperiments(c, from), cmp.Compare(c.Assignment.GetVariant(), a.GetVariant()),
			cmp.Compare(c.Assignment.GetGroup(), a.GetGroup()))
	}, func() *pb.ListCount {
		return &pb.ListCount{Event: from.Event, Assignment: a, Variant: from.Variant, FirstVersion: from.FirstVersion}
	})
	c.FirstVersion = min(c.FirstVersion, from.FirstVersion)
	c.LastVersion = max(c.LastVersion, from.LastVersion)
	c.Lists += from.Lists
	c.Items += from.Items
	c.Fallbacks += from.Fallbacks
	c.Degraded += from.Degraded
	c.Failed += from.Failed
	c.ListsWithUnit += from.ListsWithUnit
	for _, unit := range from.Units {
		addUnit(c, unit)
	}
	for _, change := range from.Labels {
		addListLabel(c, change)
	}
}

// addListLabel keeps the least recently changed label first.
func addListLabel(c *pb.ListCount, change *pb.LabelCount) {
	sum := &pb.LabelCount{Label: change.Label, Positives: change.Positives, Amount: change.Amount}
	if i := slices.IndexFunc(c.Labels, func(l *pb.LabelCount) bool { return l.Label == change.Label }); i >= 0 {
		sum.Positives += c.Labels[i].Positives
		sum.Amount += c.Labels[i].Amount
		c.Labels = slices.Delete(c.Labels, i, i+1)
	}
	c.Labels = append(c.Labels[max(0, len(c.Labels)-maxListLabels+1):], sum)
}

// Experiment is the counts of one experiment.
type Experiment struct {
	FirstVersion, LastVersion uint32
	// Counts is not empty, and is ordered by variant and group.
	Counts []*pb.ListCount
}

// Experiments returns those of a tally, newest first.
func Experiments(s *pb.Tally) (all []Experiment) {
	for i, c := range s.Lists {
		if i == 0 || compareExperiments(c, s.Lists[i-1]) != 0 {
			all = append(all, Experiment{FirstVersion: c.FirstVersion})
		}
		e := &all[len(all)-1]
		e.FirstVersion = min(e.FirstVersion, c.FirstVersion)
		e.LastVersion = max(e.LastVersion, c.LastVersion)
		e.Counts = append(e.Counts, c)
	}
	slices.SortStableFunc(all, func(a, b Experiment) int { return cmp.Compare(b.LastVersion, a.LastVersion) })
	return all
}

func trimExperiments(s *pb.Tally) {
	kept, ofEvent := 0, map[string]int{}
	for _, e := range Experiments(s) {
		first := e.Counts[0]
		if kept < maxAllExperiments && ofEvent[first.Event] < MaxExperiments {
			kept++
			ofEvent[first.Event]++
			continue
		}
		s.Lists = slices.DeleteFunc(s.Lists, func(c *pb.ListCount) bool { return compareExperiments(c, first) == 0 })
	}
}
