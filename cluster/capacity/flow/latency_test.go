package flow

import (
	"testing"
	"time"
)

func TestCallLatencyReachesOtherNodes(t *testing.T) {
	now, gateway, other := time.Unix(1e9, 0), New(nil), New(nil)
	gateway.Announce = func(r Report) {
		decoded, _ := DecodeReport(r.Encode())
		other.Observe(now, 1, decoded)
	}
	for _, test := range []struct {
		gap       time.Duration
		slowEvery int
		want      time.Duration
	}{
		{time.Second, 1, 0}, // a poll
		{5 * time.Millisecond, 100, time.Millisecond},
		{5 * time.Millisecond, 10, time.Second},
	} {
		for i := range 200 {
			now = now.Add(test.gap)
			gateway.Call(now)
			latency := time.Millisecond
			if i%test.slowEvery == 0 {
				latency = time.Second
			}
			gateway.Answered(now, latency)
		}
		if got := other.CallLatency(); got > test.want || got < test.want*4/5 {
			t.Errorf("%+v: got %v", test, got)
		}
	}
	gateway.Sample(now.Add(callSilence), 0, 0, 0)
	if got := other.CallLatency(); got != 0 {
		t.Errorf("got %v after the last call", got)
	}
}
