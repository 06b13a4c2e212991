package rollout

import (
	"testing"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestTrainingThatPassesRecentStopsIsHeld(t *testing.T) {
	for name, test := range map[string]struct {
		stops, input, daysAgo, percent int
		reason                         string
	}{
		"faded": {20, 4, 0, 4,
			"training 2 scores 0.0% of the recently stopped events at 0.8 or more, against 100.0% for training 1"},
		"still stopped":         {20, 3, 0, 4, ""},
		"old examples pass too": {20, 4, 0, 2, ""},
		"too few":               {9, 4, 0, 4, ""},
		"stopped by a rule":     {20, 50, 0, 4, ""},
		"long ago":              {20, 4, 31, 4, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLiveFixture(t)
			for range test.stops {
				f.Trainer.Sample.Stops = append(f.Trainer.Sample.Stops, &fraudv1.Example{Weight: 1,
					AtMicros: -int64(test.daysAgo) * baselineAge.Microseconds(), Features: input(test.input)})
			}
			f.train(test.percent)
			if got := f.Trainer.Rollout.Histories[0].HoldReason; got != test.reason {
				t.Errorf("got the reason %q, want %q", got, test.reason)
			}
		})
	}
}
