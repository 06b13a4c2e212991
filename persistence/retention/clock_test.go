package retention

import (
	"testing"
	"time"
)

func TestClock(t *testing.T) {
	const confirmed = int64(1e15)
	for _, c := range []struct {
		elapsed     time.Duration
		paused, due bool
	}{
		{time.Minute, false, false},
		{ConfirmInterval, false, true},
		{ConfirmInterval + time.Hour, false, true},
		{ConfirmInterval + time.Hour + time.Second, true, false},
		{-time.Minute, false, false},
		{-365 * 24 * time.Hour, false, true},
	} {
		clock := Clock{Confirmed: confirmed, Now: confirmed + c.elapsed.Microseconds()}
		want := clock.Now
		if c.paused {
			want = confirmed
		}
		if clock.Time() != want || clock.Paused() != c.paused || clock.Due() != c.due {
			t.Errorf("%+v: time %d, paused %t, due %t", c, clock.Time(), clock.Paused(), clock.Due())
		}
	}
	if unknown := (Clock{Now: confirmed}); unknown.Time() != 0 || unknown.Paused() || unknown.Due() {
		t.Error("without a confirmed time, nothing may age")
	}
}
