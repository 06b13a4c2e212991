package learn

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/compute/learn/boost"
	"github.com/granary-dev/granary/grains/portable"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// shop feeds a learner with examples of one input. 80% of those with the input 1 are positive.
type shop struct {
	Learner
	state  *fraudv1.Trainer
	random *rand.Rand
	now    int64
}

func newShop(maxPositives int) *shop {
	inputs := func(features []byte) []float32 { return []float32{float32(features[0])} }
	return &shop{state: &fraudv1.Trainer{}, random: rand.New(rand.NewPCG(1, 1)), now: 1000 * day, Learner: Learner{
		MaxExamples: 3000, MaxPositives: maxPositives, MinPositives: 30, MinNegatives: 200,
		Trees:  boost.Params{Trees: 12, Depth: 1, LearningRate: 0.5, L2: 1, MinRows: 15, InputShare: 1},
		Train:  func(_ Turn, s *fraudv1.Trainer, fit Fit) { s.Model = fit(inputs) },
		Inputs: func(_ *fraudv1.Trainer, features []byte) []float32 { return inputs(features) },
	}}
}

func (s *shop) Now() time.Time                            { return time.UnixMicro(s.now) }
func (s *shop) EventTime() time.Time                      { return s.Now() }
func (s *shop) After(time.Duration, proto.Message) uint64 { return 0 }
func (s *shop) Send(string, proto.Message)                {}

// sell offers 30 examples a day, all with the same time. Those with the input 1 are missing if stops is set.
func (s *shop) sell(days int, stops bool) {
	for range days {
		s.now += day
		for i := range 30 {
			e := &fraudv1.Example{Id: s.random.Uint64(), AtMicros: s.now, Features: []byte{0}, Importance: MaxImportance}
			share := 0.05
			if i < 3 {
				e.Features, e.Stopped, share = []byte{1}, stops, 0.8
			}
			s.Offer(s, s.state, e)
			if s.random.Float64() < share && !e.Stopped {
				e.Label, e.Importance = fraudv1.Label_LABEL_FRAUD, 1
				s.Offer(s, s.state, e)
			}
		}
	}
}

func (s *shop) probability(input float32) float64 {
	return portable.Sigmoid(boost.LogOdds(s.state.Model, []float32{input}))
}

func TestStoppedPatternKeepsItsProbability(t *testing.T) {
	for _, maxPositives := range []int{200, 3000} { // either sample may be the first to fill
		s := newShop(maxPositives)
		s.sell(300, false)
		if len(s.state.Retained) > 0 {
			t.Fatal("examples were retained before the first stop")
		}
		s.sell(400, true)
		stopped, passing := s.probability(1), s.probability(0)
		if math.Abs(stopped-0.8) > 0.07 || math.Abs(passing-0.05) > 0.02 {
			t.Errorf("with %d positives, the probabilities are %.2f and %.2f, want 0.8 and 0.05", maxPositives, stopped, passing)
		}
		if n := len(s.state.Charges) + len(s.state.Retained); n > s.MaxExamples {
			t.Errorf("%d examples exceed the limit", n)
		}

		n, refuted := len(s.state.Retained), proto.CloneOf(s.state.Retained[0])
		refuted.Weight, refuted.Label = 0, fraudv1.Label_LABEL_FRAUD
		if isPositive(s.state.Retained[0]) {
			refuted.Label = fraudv1.Label_LABEL_GENUINE
		}
		s.Offer(s, s.state, refuted)
		if len(s.state.Retained) != n-1 {
			t.Error("a late label did not remove the retained example that it contradicts")
		}
	}
}

func TestRetainedExamplesAreBounded(t *testing.T) {
	s := newShop(3000)
	// The input 1 scores above even odds, and 0 somewhat below.
	s.state.Model = &fraudv1.Model{Bias: -4, Roots: []uint32{0}, Children: []uint32{1, 0, 0}, Features: []uint32{0, 0, 0},
		Thresholds: []float32{1, 0, 0}, Values: []float32{0, 3, 6}}
	retain := func(input byte, n int) {
		for range n {
			s.now++
			s.retain(s.state, &fraudv1.Example{AtMicros: s.now, Features: []byte{input}, Label: fraudv1.Label_LABEL_FRAUD})
		}
	}
	first := s.now + 1
	retain(1, 100)
	retain(0, 2*maxRetained)
	if kept := s.state.Retained; len(kept) != maxRetained || kept[0].AtMicros != first {
		t.Fatalf("doubtful examples have displaced sure ones, or %d exceed the limit", len(kept))
	}
	retain(1, maxRetained-99)
	if kept := s.state.Retained; len(kept) != maxRetained || kept[0].AtMicros != first+1 {
		t.Errorf("a new sure example must displace the oldest, but %d remain from %d", len(kept), kept[0].AtMicros-first)
	}
}

func TestHeldOutExamplesAreKeptAndWeighted(t *testing.T) {
	for holdout, want := range map[float32]float64{1.5: 1.5, 50: maxHeldOutWeight} {
		s := newShop(3000)
		s.sell(60, false)
		for range 20 {
			e := &fraudv1.Example{Id: s.random.Uint64() >> 1, AtMicros: s.now - 30*day, Features: []byte{1},
				Importance: 1, Holdout: holdout, Label: fraudv1.Label_LABEL_FRAUD}
			s.Offer(s, s.state, e)
		}
		examples, rows := s.Rows(s.state)
		found := 0
		for i, e := range examples {
			if e.Holdout > 0 && math.Abs(rows[i].Weight-want) < 0.01 {
				found++
			}
		}
		if found != 20 {
			t.Errorf("%d of 20 examples with the holdout weight %v train with the weight %v", found, holdout, want)
		}
	}
}
