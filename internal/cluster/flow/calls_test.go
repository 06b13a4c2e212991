package flow

import (
	"slices"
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

func TestReportOfOlderRelease(t *testing.T) {
	got, ok := DecodeReport([]byte{1, 0, 0, 0, 7, 0, 0, 0, 250})
	if !ok || got != (Report{Calls: true, Latency: 7 * time.Microsecond, Debt: 0.25}) {
		t.Errorf("got %+v, %t", got, ok)
	}
}

// writeQueue is a cluster that answers writes in order.
type writeQueue struct {
	*Controller
	now   time.Time
	queue []*Ticket
}

// run offers and serves some writes in each millisecond.
func (q *writeQueue) run(d time.Duration, offered, served int) (refused int, longest time.Duration) {
	for range d.Milliseconds() {
		q.now = q.now.Add(time.Millisecond)
		if q.now.Nanosecond() == 0 {
			q.Sample(q.now, 0, 0, 0)
		}
		for range offered {
			if ticket := q.AdmitWrite(q.now); ticket != nil {
				q.queue = append(q.queue, ticket)
			} else {
				refused++
			}
		}
		n := min(served, len(q.queue))
		for _, ticket := range q.queue[:n] {
			longest = max(longest, q.now.Sub(ticket.since))
			q.Done(q.now, ticket)
		}
		q.queue = slices.Delete(q.queue, 0, n)
	}
	return refused, longest
}

func overloadedQueue() *writeQueue {
	q := &writeQueue{Controller: New(nil), now: time.Unix(1e9, 0)}
	q.run(5*time.Second, 4, 2)
	return q
}

func TestWritesBeyondCapacityAreRefused(t *testing.T) {
	q := overloadedQueue()
	refused, longest := q.run(5*time.Second, 4, 2)
	if refused < 9900 || refused > 10_100 || longest > overloadWait*3/2 {
		t.Errorf("%d of 20,000 were refused, and the others took up to %v", refused, longest)
	}
	q.run(3*time.Second, 1, 2)
	refused, _ = q.run(time.Millisecond, 50_000, 2)
	if refused > 0 {
		t.Errorf("%d writes of a burst after the overload were refused", refused)
	}
}

func TestStalledWritesDoNotHoldTheLimit(t *testing.T) {
	q := overloadedQueue()
	q.queue = nil // never answered
	q.run(3*time.Second, 1, 2)
	refused, _ := q.run(time.Second, 50, 50)
	if refused > 0 {
		t.Errorf("%d writes were refused", refused)
	}
}

func TestOneStallRefusesNoWrite(t *testing.T) {
	q := &writeQueue{Controller: New(nil), now: time.Unix(1e9, 0)}
	for range 5 {
		q.run(2*time.Second, 1, 5)
		q.run(3*time.Second, 1, 0)
		if q.Refused.Load() > 0 || q.CallLatency() == 0 {
			t.Fatalf("%d refused; latency %v", q.Refused.Load(), q.CallLatency())
		}
	}
}

func TestUnavailableShardsAreNoSurge(t *testing.T) {
	q := &writeQueue{Controller: New(nil), now: time.Unix(1e9, 0)}
	q.run(100*time.Millisecond, 1, 0)
	for range 5000 {
		q.AdmitWrite(q.now) // never answered
		q.run(time.Millisecond, 1, 1)
	}
	if refused := q.Refused.Load(); refused > 0 {
		t.Errorf("%d writes were refused", refused)
	}
}

func TestOnlyOverloadShedsByDeadline(t *testing.T) {
	q := overloadedQueue()
	if !q.Shed(q.now, q.now.Add(shortWait)) || q.Shed(q.now, q.now.Add(time.Second)) || q.Shed(q.now, time.Time{}) {
		t.Error("want only the write with the short deadline refused")
	}
	q.run(120*time.Millisecond, 0, 2)
	q.run(5*time.Second, 1, 1)
	if q.Shed(q.now, q.now.Add(shortWait)) {
		t.Error("a write was refused after the overload")
	}
}
