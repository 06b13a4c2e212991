package rollout

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/compute/learn/trees"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// fixture has 1,000 events. Their one input is spread evenly from 0 to 99.
type fixture struct {
	Input
	t         *testing.T
	trainings uint32
}

func input(value int) []byte {
	return binary.LittleEndian.AppendUint32(make([]byte, 4), math.Float32bits(float32(value)))
}

func newFixture(t *testing.T) *fixture {
	s := &pb.Trainer{Sample: &fraudv1.Trainer{}, Training: &pb.Training{Models: []*pb.Model{{Name: "risk"}}}}
	for i := range 1000 {
		s.Sample.Charges = append(s.Sample.Charges, &fraudv1.Example{Weight: 1, Features: input(i % 100)})
	}
	Start(s)
	return &fixture{t: t, Input: Input{Trainer: s, Now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		Policies: map[string]Policy{"risk": {Thresholds: []float64{0.8}}}}}
}

// newLiveFixture has served training 1, which stops 5%, for a day.
func newLiveFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.train(5)
	f.Now = f.Now.Add(baselineAge)
	return f
}

// stopping returns a model that stops the inputs below a value.
func stopping(percent int) *fraudv1.Model {
	return &fraudv1.Model{Bias: logit(0.05), Roots: []uint32{0}, Children: []uint32{1, 0, 0}, Features: make([]uint32, 3),
		Thresholds: []float32{float32(percent), 0, 0}, Values: []float32{0, 8, -3}}
}

func (f *fixture) train(percents ...int) {
	for _, percent := range percents {
		f.trainings++
		f.Trainer.Rollout.Candidates = []*pb.KeptModel{
			{Name: "risk", Training: f.trainings, Columns: []uint32{0}, Trees: stopping(percent)}}
		Apply(f.Trainer.Rollout, Assess(f.Input))
	}
}

// want assesses once more without a training.
func (f *fixture) want(live uint32, held bool) *appv1.ModelHistory {
	f.t.Helper()
	served := Apply(f.Trainer.Rollout, Assess(f.Input))
	h := f.Trainer.Rollout.Histories[0]
	if served[0].Training != live || (h.HoldReason != "") != held {
		f.t.Fatalf("want training %d live and held = %t, got %v", live, held, h)
	}
	return h
}

func TestLimits(t *testing.T) {
	for percent, live := range map[int]uint32{0: 1, 1: 1, 2: 2, 5: 2, 10: 2, 11: 1, 100: 1} {
		f := newLiveFixture(t)
		f.train(percent)
		got := Newest(f.want(live, live == 1)).StopShare
		if got != float64(percent)/100 {
			t.Errorf("a training that stops %d%% has the share %v", percent, got)
		}
	}
}

func TestGradualDriftRevertsToTheBaseline(t *testing.T) {
	f := newLiveFixture(t)
	f.train(7, 9, 11, 13)
	f.want(1, true)
	for range 30 { // neither time, nor more events, nor a file without the rule accepts it
		f.Now = f.Now.Add(baselineAge)
		f.Trainer.Sample.Charges = append(f.Trainer.Sample.Charges, f.Trainer.Sample.Charges[:100]...)
		f.train(13)
		f.want(1, true)
		f.Policies = nil
	}
	f.train(6)
	f.want(f.trainings, false)
}

func TestNewPatternGoesLiveUnlessItIsHuge(t *testing.T) {
	for events, live := range map[int]uint32{16: 2, 60: 1} { // of the recent 200
		f := newLiveFixture(t)
		for _, e := range f.Trainer.Sample.Charges[1000-events:] {
			e.Features = input(5)
		}
		f.train(6)
		f.want(live, live == 1)
	}
}

func TestFirstLabelsGoLive(t *testing.T) {
	f := newFixture(t)
	f.train(1, 10, 30)
	f.want(3, false)
	NoteLabel(f.Trainer.Rollout, f.Now, false)
	f.train(90)
	f.want(3, true)
}

func TestOnlyTheInitialHistoryIsTrusted(t *testing.T) {
	f := newFixture(t)
	for _, percent := range []int{1, 30} {
		f.Now = f.Now.Add(time.Minute)
		NoteLabel(f.Trainer.Rollout, f.Now, true)
		f.train(percent)
	}
	f.want(2, false)
	f.Now = f.Now.Add(setupTime)
	for _, percent := range []int{45, 60, 75} {
		for _, e := range f.Trainer.Sample.Charges {
			e.AtMicros += baselineAge.Microseconds()
		}
		f.train(percent)
	}
	f.want(2, true)
}

func TestDoubledSampleHasAGenerousLimit(t *testing.T) {
	for percent, live := range map[int]uint32{0: 2, 19: 2, 21: 1, 90: 1} {
		f := newLiveFixture(t)
		NoteLabel(f.Trainer.Rollout, f.Now, true)
		f.Trainer.Sample.Charges = slices.Repeat(f.Trainer.Sample.Charges, 2)
		f.train(percent)
		f.want(live, live == 1)
	}
}

func TestRetractingHeldLabelsLeavesTheBaselineOn(t *testing.T) {
	f := newLiveFixture(t)
	f.train(50)
	Newest(f.want(1, true)).PositiveRate = 0.5
	f.Trainer.Sample.Frauds = f.Trainer.Sample.Charges[:FewLabels]
	f.Trainer.Rollout.Unfounded = true
	f.want(1, true)
}

func TestLostInputIsNoExemption(t *testing.T) {
	f := newLiveFixture(t)
	f.Trainer.Rollout.Kept[0].Columns = []uint32{0, 1}
	f.train(0)
	f.want(1, true)
	f.train(5)
	if h := f.want(3, false); h.Baseline != 3 {
		t.Errorf("the baseline %d needs the input", h.Baseline)
	}
}

func TestBaselineThatTheAppCannotServeIsReplaced(t *testing.T) {
	f := newLiveFixture(t)
	f.Trainer.Rollout.Kept[0].Columns = []uint32{0, 1}
	f.Policies["risk"] = Policy{Thresholds: []float64{0.8}, Serves: func(ids []uint32) bool { return len(ids) == 1 }}
	f.train(0)
	f.want(2, false)
}

func TestAcceptCoversOnlyTrainingsThatAreAlike(t *testing.T) {
	f := newLiveFixture(t)
	f.train(20, 80, 81)
	for _, step := range []struct{ accepted, live uint32 }{{2, 2}, {3, 4}, {1, 1}} {
		f.Accepted = &pb.Assess{Model: "risk", Training: step.accepted}
		f.want(step.live, step.live != 4)
	}
}

func TestHistoryIsBoundedAndKeepsItsPins(t *testing.T) {
	f := newLiveFixture(t)
	f.Policies["risk"] = Policy{PendingPin: 3}
	for range 300 {
		f.Now = f.Now.Add(time.Hour)
		f.train(5)
	}
	hours := f.trainings - f.want(f.trainings, false).Baseline
	if kept := len(f.Trainer.Rollout.Kept); hours < 24 || hours > 48 || kept > keptNewest+keptDays+1 {
		t.Errorf("the baseline is %d hours old, and %d trainings are kept", hours, kept)
	}
	for _, pin := range []uint32{3, 4} { // 4 is gone
		f.Policies["risk"] = Policy{Pin: pin}
		f.train(slices.Repeat([]int{50}, 2*keptNewest)...)
		f.want(3, false)
	}
	f.Policies["risk"] = Policy{Thresholds: []float64{0.8}}
	f.want(3, true)
}

func TestModelFromBeforeTheUpgradeIsTheBaseline(t *testing.T) {
	f := newFixture(t)
	f.trainings = 7
	f.Served = &pb.Models{Models: []*pb.Model{
		{Name: "risk", Training: 7, Columns: []uint32{0}, Trees: trees.FromBoost(stopping(5), 1)}}}
	f.train(30)
	want := "training 8 scores 30.0% of the recent events at 0.8 or more, against 5.0% for training 7"
	if got := f.want(7, true).HoldReason; got != want {
		t.Errorf("got %q", got)
	}
}

func TestThresholdsOfConditions(t *testing.T) {
	for condition, want := range map[string][]float64{
		"risk >= 0.8": {0.8}, "0.3 < risk && card.risk > 0.1": {0.3}, "risk > 0.9 || risk > 1e-05 && n > 2": {0.9, 1e-5},
		"risk * cents > 500": {evenOdds}, "cents * risk > 500": {evenOdds},
	} {
		if got := thresholdsIn(condition, "risk"); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", condition, got, want)
		}
	}
}
