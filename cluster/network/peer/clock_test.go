package peer

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/transport"
)

func TestMedianOffset(t *testing.T) {
	for _, test := range []struct {
		offsets []time.Duration // of the peers, in ms
		rtt     time.Duration
		down    int
		want    time.Duration
	}{
		{nil, 2, 0, 0},
		{[]time.Duration{4000}, 2, 0, 0},
		{[]time.Duration{0, 10_000}, 2, 0, 0},
		{[]time.Duration{-10_000, -10_001}, 2, 0, -9_999},
		{[]time.Duration{600, 700}, 2, 0, 599},
		{[]time.Duration{600, 700}, 400, 0, 400},
		{[]time.Duration{100, -100}, 400, 0, 0},
		{[]time.Duration{900, 900}, 2, 1, 0},             // of one nothing is known
		{[]time.Duration{0, 10_000, 10_000}, 2, 0, 0},    // two against two
		{[]time.Duration{9000, 9000, 9000}, 2, 0, 8_999}, // three against one
		{[]time.Duration{-700, 800, 900, 1000}, 2, 0, 799},
	} {
		var peers []transport.Status
		for i, off := range test.offsets {
			peers = append(peers, transport.Status{Out: i >= test.down, RTT: test.rtt * time.Millisecond,
				Offset: off * time.Millisecond})
		}
		if got := medianOffset(peers); got != test.want*time.Millisecond {
			t.Errorf("%v ms with a round trip of %d ms: %v, want %d ms", test.offsets, test.rtt, got, test.want)
		}
	}
	if got := ClockProblem(-3 * time.Second); got != "its clock is 3s ahead of the majority of nodes" {
		t.Error(got)
	}
}
