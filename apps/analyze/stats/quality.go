package stats

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	"github.com/granary-dev/granary/grains/compute/learn/metric"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const (
	maxPeriods = 31
	recentDays = 7
)

// Lengths are the lengths of a period.
var Lengths = []string{"day", "week", "month"}

// Model is a model of the active version, with what could be read of it.
type Model struct {
	*plan.Model
	Event *plan.Event
	// Against is the label that measures it, if any.
	Against *plan.Label
	// Held is the state of its grain, and Sample that of the label's trainer. Either may be nil.
	Held   *pb.Models
	Sample *pb.SampleResponse
}

// Models returns a learnt model with its label, and an imported one with each label of the event.
func Models(active *plan.Version) (all []*Model) {
	for _, e := range active.Events {
		var models []*plan.Model
		if e.Decider != nil {
			models = e.Decider.Models
		} else if e.ShownBy != "" {
			models = active.Event(e.ShownBy).Ranker.Models
		}
		for _, m := range models {
			labels := slices.DeleteFunc(slices.Clone(e.Labels), func(l *plan.Label) bool { return l.Fact })
			if len(labels) == 0 {
				all = append(all, &Model{Model: m, Event: e})
			}
			for _, l := range labels {
				if m.Label == "" || m.Label == l.Name {
					all = append(all, &Model{Model: m, Event: e, Against: l})
				}
			}
		}
	}
	return all
}

// Report measures the model. by is one of [Lengths], or empty.
func (m *Model) Report(t *pb.Tally, by string, now time.Time) *appv1.ModelStats {
	trained := m.In(m.Held)
	out := &appv1.ModelStats{Model: m.Name, Event: m.Event.Name, Shadow: m.Shadow, Imported: m.Label == "",
		Probability: m.Label != "" || trained.GetTrees().GetTransform() == treesv1.Transform_TRANSFORM_SIGMOID}
	out.History = spec.Find(m.Held.GetHistories(), m.Name)
	s := series{probability: out.Probability, mature: len(t.Days), labelled: m.Against != nil}
	var label uint32
	if m.Against != nil {
		out.Label, label, s.otherwiseFalse = m.Against.Name, m.Against.Id, m.Against.OtherwiseFalse
	}
	s.collect(t, m.Event.Name, m.Name, label)
	examples := m.newSample(t)
	if s.drift = s.journaledDrift(m.filledDay(t)); m.Label != "" {
		s.drift = func(from, to int) *appv1.Drift {
			return examples.scoreDrift(trained, s.days[from]*tally.DayMicros, (s.days[to-1]+1)*tally.DayMicros)
		}
	}
	if s.otherwiseFalse {
		s.mature = s.firstUnresolved(dataEndsOf(t, now).firstImmatureDay(m.Against))
	}
	if n := len(s.days); n > 0 {
		out.Overall = s.period(0, cmp.Or(min(n, s.mature), n))
		out.Recent = s.period(n-min(recentDays, max(1, n/2)), n)
	}
	for _, length := range Lengths {
		if out.By = length; length == by || by == "" && len(s.starts(length)) <= maxPeriods {
			break
		}
	}
	bounds := append(s.starts(out.By), len(s.days))
	for i, end := range bounds[1:] {
		out.Periods = append(out.Periods, s.period(bounds[i], end))
	}
	if m.Label != "" && m.Sample != nil {
		out.Trainer, out.Inputs = trainerOf(m.Sample), m.inputs(trained, examples)
	}
	return out
}

// The classes of histograms.
const (
	scored = iota
	labelledTrue
	labelledFalse
	void
	classes
)

// series is the scores of one model on the days that have some.
type series struct {
	days       []int64
	histograms [][classes][]*pb.Histogram
	// mature is the index of the first immature day.
	mature                                int
	labelled, otherwiseFalse, probability bool
	// drift measures the days of a period.
	drift func(from, to int) *appv1.Drift
}

func (s *series) collect(t *pb.Tally, event, model string, label uint32) {
	for _, day := range t.Days {
		var found [classes][]*pb.Histogram
		for _, h := range day.Histograms {
			switch {
			case h.Event != event || h.Model != model:
			case h.Label == 0:
				found[scored] = append(found[scored], h)
			case h.Label == label && h.Void:
				found[void] = append(found[void], h)
			case h.Label == label && h.Value:
				found[labelledTrue] = append(found[labelledTrue], h)
			case h.Label == label:
				found[labelledFalse] = append(found[labelledFalse], h)
			}
		}
		if found[scored] != nil {
			s.days, s.histograms = append(s.days, day.Day), append(s.histograms, found)
		}
	}
}

// firstUnresolved returns the index of the first day from a given one on that has an event which awaits its label.
func (s *series) firstUnresolved(day int64) int {
	passed := func(h *pb.Histogram) bool { return !h.Stopped }
	i, _ := slices.BinarySearch(s.days, day)
	for ; i < len(s.days); i++ {
		count := func(class int) int64 { return s.sum(class, i, i+1, passed).count }
		if count(scored) > count(labelledTrue)+count(labelledFalse)+count(void) {
			break
		}
	}
	return i
}

func dateOf(day int64) time.Time { return time.UnixMicro(day * tally.DayMicros).UTC() }

// starts returns the index of each period's first day.
func (s *series) starts(length string) (indexes []int) {
	period := func(day int64) int64 {
		switch length {
		case "week":
			return (day + 3) / 7 // 1970 began on a Thursday
		case "month":
			return day - int64(dateOf(day).Day())
		}
		return day
	}
	for i, day := range s.days {
		if i == 0 || period(day) != period(s.days[i-1]) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// scores is the sum of some histograms.
type scores struct {
	buckets map[int32]int64
	count   int64
	sum     float64
}

// sum adds the histograms of a class that a function selects.
func (s *series) sum(class, from, to int, selects func(*pb.Histogram) bool) scores {
	out := scores{buckets: map[int32]int64{}}
	for _, day := range s.histograms[from:to] {
		for _, h := range day[class] {
			if !selects(h) {
				continue
			}
			for i, bucket := range h.Buckets {
				out.buckets[bucket] += h.Counts[i]
				out.count += h.Counts[i]
			}
			out.sum += h.Sum
		}
	}
	return out
}

func anyHistogram(*pb.Histogram) bool { return true }

// without removes a subset. A label may reach its tally before the decision does, so no count falls below 0.
func (all scores) without(subset scores) scores {
	out := scores{buckets: map[int32]int64{}, sum: all.sum - subset.sum}
	for bucket, n := range all.buckets {
		out.buckets[bucket] = max(0, n-subset.buckets[bucket])
		out.count += out.buckets[bucket]
	}
	return out
}

// stratum is the events that have the same weight, and of which all or none were stopped.
type stratum struct {
	stopped bool
	weight  float64
}

func stratumOf(h *pb.Histogram) stratum { return stratum{h.Stopped, cmp.Or(h.Weight, 1)} }

func (s *series) strata(from, to int) (all []stratum) {
	for _, day := range s.histograms[from:to] {
		for _, h := range day[scored] {
			if !slices.Contains(all, stratumOf(h)) {
				all = append(all, stratumOf(h))
			}
		}
	}
	return all
}

// evidence is the weighted scores of the events that count as true or false.
type evidence struct {
	positives, negatives map[int32]int64
	sum                  float64
}

// weightUnit turns weights into the integers that a ranking takes.
const weightUnit = 1 << 10

func (e *evidence) add(positives, negatives scores, weight float64) {
	units := int64(math.Round(weight * weightUnit))
	for bucket, n := range positives.buckets {
		e.positives[bucket] += n * units
	}
	for bucket, n := range negatives.buckets {
		e.negatives[bucket] += n * units
	}
	e.sum += (positives.sum + negatives.sum) * float64(units)
}

// count adds the counts of some days to a period, and returns their evidence.
func (s *series) count(p *appv1.Period, from, to int) evidence {
	e := evidence{positives: map[int32]int64{}, negatives: map[int32]int64{}}
	var stopped int64
	for _, group := range s.strata(from, to) {
		within := func(h *pb.Histogram) bool { return stratumOf(h) == group }
		all, positives := s.sum(scored, from, to, within), s.sum(labelledTrue, from, to, within)
		negatives, voided := s.sum(labelledFalse, from, to, within), s.sum(void, from, to, within)
		switch {
		case group.stopped && s.labelled:
			stopped += max(0, all.count-positives.count-negatives.count)
		case s.otherwiseFalse:
			negatives = all.without(positives).without(voided)
		}
		if group.weight != 1 {
			p.HeldOut += all.count
		}
		p.LeftOut += voided.count
		p.Positives += positives.count
		p.Negatives += negatives.count
		e.add(positives, negatives, group.weight)
	}
	p.LeftOut += stopped
	p.PassedOnly = stopped > 0 && p.HeldOut == 0
	return e
}

func (s *series) period(from, to int) *appv1.Period {
	all := s.sum(scored, from, to, anyHistogram)
	p := &appv1.Period{FirstDay: dateOf(s.days[from]).Format(time.DateOnly), Decisions: all.count,
		LastDay: dateOf(s.days[to-1]).Format(time.DateOnly), MeanScore: all.sum / float64(all.count),
		Immature: to > s.mature, Drift: s.drift(from, to)}
	e := s.count(p, from, to)
	var ranking metric.Ranking
	for _, bucket := range slices.Backward(slices.Sorted(maps.Keys(all.buckets))) {
		ranking.Add(e.positives[bucket], e.negatives[bucket])
	}
	known := float64(ranking.Positives + ranking.Negatives)
	if known > 0 {
		p.MeanScore = e.sum / known
	}
	if p.Immature { // the true labels that are still to come would count as false
		return p
	}
	if known > 0 && s.probability {
		p.ObservedRate = new(float64(ranking.Positives) / known)
	}
	if ranking.Positives > 0 && ranking.Negatives > 0 {
		p.AveragePrecision, p.Auc = new(ranking.AveragePrecision()), new(ranking.AUC())
	}
	return p
}
