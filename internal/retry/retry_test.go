package retry

import (
	"math"
	"testing"
	"time"
)

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	for n, want := range []time.Duration{3, 6, 12, 13, 13} {
		if got := Nth(n, 3, 13); got != want {
			t.Errorf("delay %d is %d, want %d", n, got, want)
		}
	}
	if got := Nth(math.MaxInt, time.Minute, math.MaxInt64); got != math.MaxInt64 {
		t.Errorf("the delay overflowed to %v", got)
	}
}
