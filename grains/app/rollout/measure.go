package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	"github.com/granary-dev/granary/grains/compute/learn/metric"
	"github.com/granary-dev/granary/grains/portable"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	// minMove, in log-odds, ignores the events near a threshold, which cross it with any training.
	minMove = 2 * math.Ln2
	// minMoved examples must cross a threshold, because a single one may have a large weight.
	minMoved = 10
	// freeGain is the share of events that any training may newly flag, and patternGain that of a new pattern.
	freeGain, patternGain = 0.005, 0.1
	// maxLoss is the share of the flagged events that a training may pass.
	maxLoss = 2.0 / 3
	// maxFade is how much larger that share may be among the recent stops than among the other examples.
	maxFade = 0.5
	// maxReadBytes of features, for all models together, keep the turn short.
	maxReadBytes = 8 << 20
	// precisionRows are enough for an average precision.
	precisionRows = 2000
)

// sample is the events on which trainings are compared. Their labels are not used, because they may be wrong.
type sample struct {
	// examples has the sampled events in time order, then the retained ones, and from firstStop on the stopped ones.
	examples           []*fraudv1.Example
	sampled, firstStop int
	time               time.Time
	scores             map[*pb.KeptModel][]float64
}

// newSample leaves out the examples that lack inputs. The learner may be nil.
func newSample(t *pb.Trainer, l *learn.Learner) *sample {
	s := &sample{time: time.UnixMicro(0), scores: map[*pb.KeptModel][]float64{}}
	l = cmp.Or(l, &learn.Learner{})
	events, retained := l.OnlyUsable(t.Sample.GetCharges()), l.OnlyUsable(t.Sample.GetRetained())
	if len(events) == 0 {
		return s
	}
	latest := events[len(events)*99/100] // a few may be misdated
	s.time = time.UnixMicro(latest.AtMicros)
	step := 1 + len(events)*len(latest.Features)*len(t.Training.GetModels())/maxReadBytes
	s.examples = thin(events, step)
	s.sampled = len(s.examples)
	s.examples = append(s.examples, thin(retained, step)...)
	s.firstStop = len(s.examples)
	s.examples = append(s.examples, l.OnlyUsable(learn.RecentStops(t.Sample, latest.AtMicros))...)
	return s
}

func thin[T any](all []T, step int) (some []T) {
	for i := 0; i < len(all); i += step {
		some = append(some, all[i])
	}
	return some
}

func logOdds(m *pb.KeptModel, examples []*fraudv1.Example) []float64 {
	read, scores := plan.ExampleReader(m.Columns), make([]float64, len(examples))
	for i, e := range examples {
		scores[i] = boost.LogOdds(m.Trees, read(e.Features))
	}
	return scores
}

func (s *sample) score(m *pb.KeptModel) []float64 {
	if s.scores[m] == nil {
		s.scores[m] = logOdds(m, s.examples)
	}
	return s.scores[m]
}

// span is a range of a sample's examples.
type span struct{ from, to int }

func (s *sample) passed() span  { return span{0, s.firstStop} }
func (s *sample) stopped() span { return span{s.firstStop, len(s.examples)} }
func (s *sample) older() span   { return span{0, s.sampled / 2} }
func (s *sample) recent() span  { return span{s.sampled * 4 / 5, s.sampled} }

// share returns the weighted share of the examples that match, and their number.
func (s *sample) share(in span, matches func(i int) bool) (share float64, count int) {
	var total float64
	for i := in.from; i < in.to; i++ {
		weight := float64(s.examples[i].Weight)
		total += weight
		if matches(i) {
			share += weight
			count++
		}
	}
	return share / cmp.Or(total, 1), count
}

func logit(probability float64) float64 { return portable.Log(probability / (1 - probability)) }

// reaching returns the share of events that a model scores at or above a threshold.
func (s *sample) reaching(in span, m *pb.KeptModel, threshold float64) float64 {
	scores, cut := s.score(m), logit(threshold)
	share, _ := s.share(in, func(i int) bool { return scores[i] >= cut })
	return share
}

// compare returns why a candidate must be held, or "". Wrong labels condemn a kind of event that has always been
// common, whereas a new fraud pattern is rare among the older events.
func (s *sample) compare(baseline, candidate *pb.KeptModel, threshold float64) string {
	before, after, cut := s.score(baseline), s.score(candidate), logit(threshold)
	// Rules flag the rarer class. A young model may not flag it yet, so its rate is a limit too.
	rate := portable.Sigmoid(-math.Abs(baseline.Trees.Bias))
	flagged := func(i int) bool { return (before[i] >= cut) == (baseline.Trees.Bias <= 0) }
	crossed := func(i int) bool {
		return (before[i] >= cut) != (after[i] >= cut) && math.Abs(after[i]-before[i]) >= minMove
	}
	gainsTooMany := func(in span, atLeast float64) bool {
		usual, _ := s.share(in, flagged)
		gained, count := s.share(in, func(i int) bool { return crossed(i) && !flagged(i) })
		return count >= minMoved && gained > max(atLeast, max(usual, rate)+freeGain)
	}
	loss := func(in span) (shareOfFlagged float64, count int) {
		usual, _ := s.share(in, flagged)
		lost, count := s.share(in, func(i int) bool { return crossed(i) && flagged(i) })
		return lost / cmp.Or(usual, 1), count
	}
	describe := func(in span, which string) string {
		return fmt.Sprintf("training %d scores %.1f%% of the %s events at %v or more, against %.1f%% for training %d",
			candidate.Training, 100*s.reaching(in, candidate, threshold), which, threshold,
			100*s.reaching(in, baseline, threshold), baseline.Training)
	}
	if gainsTooMany(s.recent(), patternGain) || gainsTooMany(s.recent(), 0) && gainsTooMany(s.older(), 0) {
		return describe(s.recent(), "recent")
	}
	lost, count := loss(s.passed())
	if count >= minMoved && lost > maxLoss {
		return describe(s.passed(), "sampled")
	}
	// A training that corrects a mistake passes its old examples too. One that has faded passes only the current events.
	released, count := loss(s.stopped())
	if count >= minMoved && released > lost+maxFade {
		return describe(s.stopped(), "recently stopped")
	}
	return ""
}

// surges reports whether a candidate flags more additional events than a larger sample explains.
func (s *sample) surges(baseline, candidate *pb.KeptModel, threshold float64) bool {
	before, after := s.reaching(s.recent(), baseline, threshold), s.reaching(s.recent(), candidate, threshold)
	if baseline.Trees.Bias > 0 { // rules flag the rarer class
		before, after = 1-before, 1-after
	}
	return after-before > max(before, portable.Sigmoid(-math.Abs(baseline.Trees.Bias)))+patternGain
}

func (a *assessor) measure(m *pb.KeptModel) *appv1.ModelTraining {
	t := &appv1.ModelTraining{Number: m.Training, TrainTime: timestamppb.New(a.Now),
		SampleTime: timestamppb.New(a.sample.time), Examples: uint32(len(a.Trainer.Sample.GetCharges())),
		PositiveRate: portable.Sigmoid(m.Trees.Bias), Threshold: evenOdds}
	if thresholds := a.Policies[m.Name].Thresholds; len(thresholds) > 0 {
		t.Threshold = thresholds[0]
	}
	t.StopShare = a.sample.reaching(a.sample.recent(), m, t.Threshold)
	if a.Learner != nil {
		examples, rows := a.Learner.Rows(a.Trainer.Sample)
		step := 1 + len(rows)/precisionRows
		t.AveragePrecision = averagePrecision(logOdds(m, thin(examples, step)), thin(rows, step))
	}
	return t
}

func averagePrecision(scores []float64, rows []boost.Row) float64 {
	const unitsPerWeight = 1000
	positives, all := map[float64]int64{}, map[float64]int64{}
	for i, row := range rows {
		if !row.Positive {
			row.Weight *= 1 - row.Unreported
		}
		units := int64(row.Weight * unitsPerWeight)
		all[scores[i]] += units
		if row.Positive {
			positives[scores[i]] += units
		}
	}
	var ranking metric.Ranking
	for _, score := range slices.Backward(slices.Sorted(maps.Keys(all))) {
		ranking.Add(positives[score], all[score]-positives[score])
	}
	if ranking.Positives == 0 {
		return 0
	}
	return ranking.AveragePrecision()
}
