package clusterclock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestClock(t *testing.T) {
	const day = 24 * time.Hour
	// A round holds the error of the local clock, followed by those of the peers.
	for name, test := range map[string]struct {
		rounds [][]time.Duration
		want   time.Duration
	}{
		"alone":                      {[][]time.Duration{{day}}, day},
		"small skew":                 {[][]time.Duration{{MaxOffset, 0, 0}}, MaxOffset},
		"ahead of two":               {[][]time.Duration{{day, 0, 0}}, 0},
		"behind two":                 {[][]time.Duration{{-day, 0, 0}}, 0},
		"ahead of one":               {[][]time.Duration{{day, 0}}, 0},
		"one peer ahead":             {[][]time.Duration{{0, day}}, 0},
		"tie after a majority":       {[][]time.Duration{{0, 0, -day}, {0, -day}, {0, -day}}, 0},
		"jump without a comparison":  {[][]time.Duration{{0, 0, 0}, {day}}, 0},
		"all clocks are corrected":   {[][]time.Duration{{day, day}, {0, 0}}, 0},
		"a third clock ends the tie": {[][]time.Duration{{0, -day}, {0, -day, 0}}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var local time.Duration
			clock := New(func() time.Time { return time.Now().Add(local) })
			for _, round := range test.rounds {
				local = round[0]
				var offsets []time.Duration
				for _, peer := range round[1:] {
					offsets = append(offsets, peer-local)
				}
				clock.Compare(offsets)
				time.Sleep(time.Second)
			}
			if got := time.Until(clock.Now()); got != test.want {
				t.Errorf("%s: off by %v, want %v", name, got, test.want)
			}
		})
	}
}
