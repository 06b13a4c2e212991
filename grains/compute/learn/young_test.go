package learn

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/grains/compute/learn/boost"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// delay draws the time until a label.
type delay func(*rand.Rand) int64

func fast(r *rand.Rand) int64 { return r.Int64N(hour) }
func slow(r *rand.Rand) int64 { return day + r.Int64N(20*day) }

func mixed(r *rand.Rand) int64 { return []delay{fast, slow}[r.IntN(2)](r) }

// segment is a kind of event, which has its index as its input.
type segment struct {
	perDay int
	rate   float64
	delay  delay
	// reviewed events also get false labels.
	reviewed bool
}

// market has labels that arrive late. It trains only on request.
type market struct {
	*shop
	due map[int64][]*fraudv1.Example // by hour
}

func newMarket(weighYoung bool, usual segment) *market {
	m := &market{shop: newShop(3000), due: map[int64][]*fraudv1.Example{}}
	m.WeighYoung, m.MaxExamples, m.state.MaturityMicros = weighYoung, 200_000, 25*day
	m.Trees = boost.Params{Trees: 70, Depth: 1, LearningRate: 0.15, L2: 1, MinGain: 1.5, MinRows: 15, InputShare: 1}
	m.Postpone = func() {}
	m.run(130, usual)
	return m
}

func (m *market) run(days int, segments ...segment) {
	for range 24 * days {
		start := m.now
		for input, s := range segments {
			for range (s.perDay + m.random.IntN(24)) / 24 {
				m.add(byte(input), s)
			}
		}
		for _, label := range m.due[start/hour] {
			m.now = label.AtMicros + int64(label.DelaySeconds)*second
			m.Offer(m, m.state, label)
		}
		m.now = start + hour
	}
}

func (m *market) add(input byte, s segment) {
	e := fraudv1.Example{Id: m.random.Uint64(), AtMicros: m.now, Features: []byte{input}, Importance: MaxImportance}
	m.Offer(m, m.state, &e)
	wait := s.delay(m.random)
	e.DelaySeconds = uint32(wait / second)
	switch {
	case m.random.Float64() < s.rate:
		e.Label, e.Importance = fraudv1.Label_LABEL_FRAUD, 1
	case s.reviewed:
		e.Label, e.Importance = fraudv1.Label_LABEL_GENUINE, 0
	default:
		return
	}
	m.due[(m.now+wait)/hour] = append(m.due[(m.now+wait)/hour], &e)
}

func (m *market) score(input float32) float64 {
	l := m.Learner
	l.Postpone = nil
	l.Retrain(m, m.state)
	return m.probability(input)
}

func TestNewSegmentIsCalibrated(t *testing.T) {
	for name, test := range map[string]struct {
		usual, added segment
		tolerance    float64
	}{
		"fast":          {segment{100, 0.02, fast, false}, segment{40, 0.1, fast, false}, 0.04},
		"slow":          {segment{100, 0.02, slow, false}, segment{40, 0.1, slow, false}, 0.04},
		"mixed":         {segment{100, 0.02, mixed, false}, segment{40, 0.1, mixed, false}, 0.04},
		"newly fast":    {segment{100, 0.02, slow, false}, segment{40, 0.1, fast, false}, 0.06},
		"reviewed":      {segment{100, 0.02, mixed, false}, segment{40, 0.4, fast, true}, 0.06},
		"all labelled":  {segment{100, 0.02, slow, true}, segment{40, 0.4, slow, true}, 0.08},
		"half is fraud": {segment{100, 0.02, slow, false}, segment{120, 0.5, slow, false}, 0.1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMarket(true, test.usual)
			m.run(18, test.usual, test.added)
			if got := m.score(1); math.Abs(got-test.added.rate) > test.tolerance {
				t.Errorf("the segment scores %.2f, want %v", got, test.added.rate)
			}
		})
	}
}

func TestNewPatternIsLearntAsQuickly(t *testing.T) {
	for name, labels := range map[string]delay{"fast": fast, "slow": slow, "mixed": mixed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			usual := segment{100, 0.02, labels, false}
			daysUntil := func(weighYoung bool, threshold float64) (days int) {
				m := newMarket(weighYoung, usual)
				for ; days < 30 && (days == 0 || m.score(1) < threshold); days++ {
					m.run(1, usual, segment{20, 0.95, labels, false})
				}
				return days
			}
			for _, threshold := range []float64{0.5, 0.8} {
				got, before := daysUntil(true, threshold), daysUntil(false, threshold)
				t.Logf("%d days until %v, and %d without the young examples", got, threshold, before)
				if got > before+1 {
					t.Errorf("the score reaches %v after %d days, want %d", threshold, got, before)
				}
			}
		})
	}
}

// A segment that is declined sends no further examples, so its earlier ones must suffice.
func TestWronglyDeclinedSegmentRecovers(t *testing.T) {
	usual := segment{100, 0.02, fast, false}
	m := newMarket(false, usual)
	m.run(10, usual, segment{40, 0.1, fast, false})
	if got := m.score(1); got < 0.8 {
		t.Fatalf("without the young examples, the segment scores only %.2f", got)
	}
	m.WeighYoung = true
	m.run(1, usual)
	if got := m.score(1); got > 0.15 {
		t.Errorf("the segment still scores %.2f", got)
	}
}

// lateMarket has the default maturity.
func lateMarket(weighLate bool, usual segment) *market {
	m := newMarket(true, usual)
	m.WeighLate, m.state.MaturityMicros = weighLate, 0
	return m
}

func TestLateFraudsAreNotLearntAsGenuine(t *testing.T) {
	late := func(r *rand.Rand) int64 { return 5*day + r.Int64N(40*day) }
	usual := segment{100, 0.02, late, false}
	for _, weighLate := range []bool{false, true} {
		m := lateMarket(weighLate, usual)
		m.run(35, usual, segment{20, 0.95, late, false})
		got, usualScore := m.score(1), m.score(0)
		t.Logf("WeighLate %t: the pattern scores %.2f, and other events %.3f", weighLate, got, usualScore)
		if weighLate && got < 0.7 || !weighLate && got > 0.5 || math.Abs(usualScore-usual.rate) > 0.005 {
			t.Errorf("WeighLate %t: a pattern with 95%% fraud scores %.2f", weighLate, got)
		}
	}
}

func TestWeighLateChangesNothingWithoutLateLabels(t *testing.T) {
	timely := func(r *rand.Rand) int64 { return r.Int64N(10 * day) }
	m := lateMarket(false, segment{100, 0.02, timely, false})
	for _, e := range m.state.Frauds[:len(m.state.Frauds)/2] { // an upload of old labels without their times
		m.setDelay(e, m.now-e.AtMicros)
	}
	want := m.score(0)
	m.WeighLate = true
	if got := m.score(0); got != want {
		t.Errorf("got the score %v, want %v", got, want)
	}
}
