package learn

import (
	"math"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestSampleIsSteadyAndUnbiased(t *testing.T) {
	r, l := rand.New(rand.NewPCG(1, 2)), &Learner{MaxExamples: 1000}
	for _, perDay := range []int64{50, 5000} {
		var s, copied *fraudv1.Sampler = &fraudv1.Sampler{}, nil
		var offered, picked, total float64
		for at := int64(0); at < 2*sampleSpan; at += day / perDay {
			id, importance := r.Uint64(), Importance(r.Float64()*r.Float64())
			weight := l.Preselect(copied, id, at, importance)
			if weight == 0 {
				continue
			}
			if weight = Sample(s, l.MaxExamples, id, at, importance, float64(weight)); l.outdated(copied, s) {
				copied = proto.CloneOf(s)
			}
			if at >= sampleSpan {
				offered, picked, total = offered+1, picked+min(1, float64(weight)), total+float64(weight)
			}
		}
		offered, picked, total = offered/1000, picked/1000, total/float64(perDay*sampleSpan/day)
		if offered > 1.3 || math.Abs(picked-1) > 0.2 || math.Abs(total-1) > 0.15 {
			t.Errorf("%d per day: offered %.2f and picked %.2f of the quota, standing for %.2f of the charges",
				perDay, offered, picked, total)
		}
	}
}

func TestMaturityFollowsTheLabels(t *testing.T) {
	for name, c := range map[string]struct {
		days                     *uint32
		delay, historyDays, want int64
	}{
		"quick labels":      {nil, 72, 10, 72},
		"short history":     {nil, 72, 5, 14 * 24},
		"slow labels":       {nil, 30 * 24, 100, 14 * 24},
		"instant labels":    {nil, 1, 10, 24},
		"set by the policy": {new(uint32(60)), 72, 100, 60 * 24},
		"labels only":       {new(uint32(0)), 72, 100, 0},
	} {
		s := &fraudv1.Trainer{MaturityDays: c.days, ClockMicros: c.historyDays * day}
		for range minDelays {
			s.Frauds = append(s.Frauds, &fraudv1.Example{DelayHours: uint32(c.delay)})
		}
		if got := Maturity(s) / hour; got != c.want {
			t.Errorf("%s: %d hours, want %d", name, got, c.want)
		}
	}
}
