// Package tally counts an app's decisions and lists, their labels and their scores in a bounded state.
//
// Invariant: the merge of any tallies has the same counts as one tally that got all their events, in any order.
package tally

import (
	"cmp"
	"math"
	"slices"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A tally keeps the latest versions and days that it has counts for, so a misdated event displaces only one day.
const (
	MaxVersions = 5
	MaxDays     = 400

	maxMismatches = 256
)

// DayMicros is the length of a day.
const DayMicros = 86_400_000_000

// Add counts a decision, or the change of its label.
func Add(s *pb.Tally, e *pb.Count) { add(s, e, addAge) }

// AddV2 is [Add] in version 2 of the kind, whose cells do not know the ages of their decisions.
func AddV2(s *pb.Tally, e *pb.Count) { add(s, e, skipAge) }

// AddV1 is [Add] in version 1 of the kind, whose days have no outcomes.
func AddV1(s *pb.Tally, e *pb.Count) { addToVersion(s, e, skipAge) }

func skipAge(*pb.Cell, *pb.Count) {}

// add passes each cell of the decision to age.
func add(s *pb.Tally, e *pb.Count, age func(*pb.Cell, *pb.Count)) {
	decisions, labels := countsOf(e)
	for _, label := range e.FalseLabels {
		add(s, &pb.Count{Event: e.Event, Day: e.Day, Decision: e.Decision,
			Change: &pb.LabelCount{Label: label, Negatives: decisions}}, age)
	}
	outcome := outcomeOf(dayOf(s, e.Day), e.Event, e.Decision.Outcome)
	addToCell(outcome, decisions, labels)
	age(outcome, e)
	addToVersion(s, e, age)
	if e.Retracted {
		dropEmpty(s, e.Day)
	}
}

// dropEmpty removes what retractions have emptied of a day, because reports divide by the number of scores.
func dropEmpty(s *pb.Tally, number int64) {
	day := dayOf(s, number)
	day.Histograms = slices.DeleteFunc(day.Histograms, func(h *pb.Histogram) bool {
		return h.Label == 0 && slices.Max(h.Counts) <= 0
	})
	day.Outcomes = slices.DeleteFunc(day.Outcomes, func(c *pb.Cell) bool {
		return c.Decisions <= 0 && len(c.Labels) == 0
	})
	s.Days = slices.DeleteFunc(s.Days, func(d *pb.DayTally) bool { return len(d.Histograms)+len(d.Outcomes) == 0 })
}

func countsOf(e *pb.Count) (decisions int64, labels []*pb.LabelCount) {
	if e.Change != nil {
		return 0, []*pb.LabelCount{e.Change}
	}
	if e.Retracted {
		return -1, nil
	}
	return 1, nil
}

func addToVersion(s *pb.Tally, e *pb.Count, age func(*pb.Cell, *pb.Count)) {
	d := e.Decision
	decisions, labels := countsOf(e)
	v := versionOf(s, d.Version)
	decided := cellOf(v, &pb.Cell{Event: e.Event, Measure: pb.Measure_MEASURE_DECIDED, Rule: d.Rule, Outcome: d.Outcome,
		Listed: d.Listed, ShadowRule: d.Shadow.GetRule(), ShadowOutcome: d.Shadow.GetOutcome()})
	addToCell(decided, decisions, labels)
	age(decided, e)
	count := func(measure pb.Measure, rules ...string) {
		for _, rule := range rules {
			c := cellOf(v, &pb.Cell{Event: e.Event, Measure: measure, Rule: rule})
			addToCell(c, decisions, labels)
			age(c, e)
		}
	}
	count(pb.Measure_MEASURE_MATCHED, d.Matched...)
	count(pb.Measure_MEASURE_SHADOW_MATCHED, d.Shadow.GetMatched()...)
	count(pb.Measure_MEASURE_FAILED, d.Failed...)
	count(pb.Measure_MEASURE_UNTRAINED, d.Untrained...)
	if len(d.Unavailable) > 0 {
		count(pb.Measure_MEASURE_DEGRADED, "")
	}
	if d.Stopped {
		count(pb.Measure_MEASURE_STOPPED, "")
	}
	if d.Holdout != nil {
		count(pb.Measure_MEASURE_HELD_OUT, "")
	}
	for _, score := range d.Scores {
		add := func(value, void bool, n int64) {
			if n != 0 && score.Value != nil {
				h := histogramOf(dayOf(s, e.Day), &pb.Histogram{Event: e.Event, Model: score.Model,
					Label: e.Change.GetLabel(), Value: value, Void: void, Stopped: d.Stopped, Weight: d.Holdout.GetWeight()})
				addBucket(h, Bucket(*score.Value), n)
				h.Sum += float64(float64(n) * *score.Value)
			}
		}
		add(false, false, decisions+e.Change.GetNegatives())
		add(true, false, e.Change.GetPositives())
		add(false, true, e.Change.GetVoided())
	}
	trim(s)
}

// AddMismatch adds to the count of a mismatch.
func AddMismatch(s *pb.Tally, e *pb.Mismatch) {
	sum := &pb.Mismatch{Event: e.Event, Label: e.Label, Count: e.Count}
	same := func(m *pb.Mismatch) bool { return m.Event == e.Event && m.Label == e.Label }
	if i := slices.IndexFunc(s.Mismatches, same); i >= 0 {
		sum.Count += s.Mismatches[i].Count
		s.Mismatches = slices.Delete(s.Mismatches, i, i+1)
	}
	if sum.Count != 0 {
		s.Mismatches = append(s.Mismatches[max(0, len(s.Mismatches)-maxMismatches+1):], sum)
	}
}

// Merge adds another tally. It keeps only the days that both have kept.
func Merge(s, other *pb.Tally) {
	for _, from := range other.Versions {
		v := versionOf(s, from.Number)
		for _, c := range from.Cells {
			mergeCell(cellOf(v, c), c)
		}
	}
	for _, from := range other.Days {
		day := dayOf(s, from.Day)
		for _, h := range from.Histograms {
			MergeHistogram(histogramOf(day, h), h)
		}
		for _, c := range from.Outcomes {
			mergeCell(outcomeOf(day, c.Event, c.Outcome), c)
		}
	}
	for _, m := range other.Mismatches {
		AddMismatch(s, m)
	}
	for _, c := range other.Lists {
		addList(s, c)
	}
	trimExperiments(s)
	s.FirstDay = max(s.FirstDay, other.FirstDay)
	trim(s)
}

// Shrink drops the oldest days until the tally has at most a size in bytes.
func Shrink(s *pb.Tally, size int) {
	for excess := s.SizeVT() - size; excess > 0 && len(s.Days) > 0; s.Days = s.Days[1:] {
		excess, s.FirstDay = excess-s.Days[0].SizeVT(), s.Days[0].Day+1
	}
	foldAges(s)
}

func trim(s *pb.Tally) {
	s.Versions = s.Versions[max(0, len(s.Versions)-MaxVersions):]
	for len(s.Days) > MaxDays || len(s.Days) > 0 && s.Days[0].Day < s.FirstDay {
		s.Days = s.Days[1:]
	}
}

// element returns the element of a sorted list for which compare is 0, and inserts it if there is none.
func element[T any](list *[]*T, compare func(*T) int, create func() *T) *T {
	i, found := slices.BinarySearchFunc(*list, 0, func(e *T, _ int) int { return compare(e) })
	if !found {
		*list = slices.Insert(*list, i, create())
	}
	return (*list)[i]
}

func versionOf(s *pb.Tally, number uint32) *pb.VersionTally {
	return element(&s.Versions, func(v *pb.VersionTally) int { return cmp.Compare(v.Number, number) },
		func() *pb.VersionTally { return &pb.VersionTally{Number: number} })
}

func dayOf(s *pb.Tally, day int64) *pb.DayTally {
	if n := len(s.Days); n > 0 && s.Days[n-1].Day == day { // every live event
		return s.Days[n-1]
	}
	return element(&s.Days, func(d *pb.DayTally) int { return cmp.Compare(d.Day, day) },
		func() *pb.DayTally { return &pb.DayTally{Day: day} })
}

func outcomeOf(d *pb.DayTally, event, outcome string) *pb.Cell {
	return element(&d.Outcomes, func(c *pb.Cell) int {
		return cmp.Or(strings.Compare(c.Event, event), strings.Compare(c.Outcome, outcome))
	}, func() *pb.Cell { return &pb.Cell{Event: event, Measure: pb.Measure_MEASURE_DECIDED, Outcome: outcome} })
}

// histogramOf returns the histogram that covers the same events as another.
func histogramOf(d *pb.DayTally, like *pb.Histogram) *pb.Histogram {
	return element(&d.Histograms, func(h *pb.Histogram) int {
		return cmp.Or(strings.Compare(h.Event, like.Event), strings.Compare(h.Model, like.Model),
			cmp.Compare(h.Label, like.Label), compareBools(h.Value, like.Value), compareBools(h.Stopped, like.Stopped),
			cmp.Compare(h.Weight, like.Weight), compareBools(h.Void, like.Void))
	}, func() *pb.Histogram {
		return &pb.Histogram{Event: like.Event, Model: like.Model, Label: like.Label, Value: like.Value,
			Stopped: like.Stopped, Weight: like.Weight, Void: like.Void}
	})
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// cellOf returns the cell that covers the same decisions as another.
func cellOf(v *pb.VersionTally, from *pb.Cell) *pb.Cell {
	return element(&v.Cells, func(c *pb.Cell) int {
		if order := cmp.Or(cmp.Compare(c.Measure, from.Measure), strings.Compare(c.Rule, from.Rule)); order != 0 {
			return order
		}
		return cmp.Or(strings.Compare(c.Event, from.Event), strings.Compare(c.Outcome, from.Outcome),
			strings.Compare(c.Listed, from.Listed), strings.Compare(c.ShadowRule, from.ShadowRule),
			strings.Compare(c.ShadowOutcome, from.ShadowOutcome))
	}, func() *pb.Cell {
		return &pb.Cell{Event: from.Event, Measure: from.Measure, Rule: from.Rule, Outcome: from.Outcome,
			Listed: from.Listed, ShadowRule: from.ShadowRule, ShadowOutcome: from.ShadowOutcome}
	})
}

func mergeCell(c, from *pb.Cell) {
	addToCell(c, from.Decisions, from.Labels)
	mergeAges(c, from)
}

func labelOf(c *pb.Cell, id uint32) *pb.LabelCount {
	return element(&c.Labels, func(l *pb.LabelCount) int { return cmp.Compare(l.Label, id) },
		func() *pb.LabelCount { return &pb.LabelCount{Label: id} })
}

func addToCell(c *pb.Cell, decisions int64, labels []*pb.LabelCount) {
	c.Decisions += decisions
	for _, change := range labels {
		l := labelOf(c, change.Label)
		l.Positives, l.Negatives = l.Positives+change.Positives, l.Negatives+change.Negatives
	}
}

// MergeHistogram adds the scores of another histogram.
func MergeHistogram(h, other *pb.Histogram) {
	for i, bucket := range other.Buckets {
		addBucket(h, bucket, other.Counts[i])
	}
	h.Sum += other.Sum
}

func addBucket(h *pb.Histogram, bucket int32, n int64) {
	i, found := slices.BinarySearch(h.Buckets, bucket)
	if !found {
		h.Buckets, h.Counts = slices.Insert(h.Buckets, i, bucket), slices.Insert(h.Counts, i, 0)
	}
	h.Counts[i] += n
}

// Bucket never decreases with the score. A bucket spans at most 1/16 of the score, and between 0.5 and 1 of its
// distance from 1, which resolves probabilities at both ends. The buckets are stored.
func Bucket(score float64) int32 {
	switch half := magnitude(0.5); {
	case score < 0:
		return -magnitude(-score)
	case score <= 0.5:
		return magnitude(score)
	case score <= 1:
		return 2*half - magnitude(1-score)
	default:
		return 2*half + 1 + magnitude(score) - magnitude(1)
	}
}

// magnitude takes the exponent and four bits of the mantissa, which unlike a logarithm are the same on every CPU.
func magnitude(x float64) int32 {
	const least, most = 0x1p-30, 0x1p60
	return int32((math.Float64bits(min(max(x, least), most)) - math.Float64bits(least)) >> 48)
}
