package learn

import (
	"testing"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestSampleOfStops(t *testing.T) {
	s := newShop(3000)
	stop := func(count int, gap int64) (last *fraudv1.Example) {
		for range count {
			s.now += gap
			last = &fraudv1.Example{Id: s.random.Uint64(), AtMicros: s.now, Features: []byte{1}, Stopped: true}
			s.Offer(s, s.state, last)
		}
		return last
	}
	want := func(after string, size int) {
		t.Helper()
		if got := len(s.state.Stops); got != size || len(s.state.Charges) > 0 {
			t.Fatalf("after %s, there are %d stops and %d examples, want %d and 0", after, got, len(s.state.Charges), size)
		}
	}
	stop(1, day)
	want("a stop in an earlier version", 0)
	s.KeepStops = true
	stop(1, 2*day)
	stop(1000, second)
	want("a burst", 1)
	stop(1, 100*day)
	stop(1, -100*day)
	want("a misdated stop and the next", 3)
	s.Withdraw(s, s.state, stop(1, 2*hour), false)
	want("a retraction", 3)
	refuted := stop(1, 2*hour)
	refuted.Label = fraudv1.Label_LABEL_GENUINE
	s.Offer(s, s.state, refuted)
	want("a false label", 3)
	stop(2*maxStops, 2*hour)
	want("many stops", maxStops)
}
