package driver

import (
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/loadtest/transactions"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func profileOf(t *testing.T, text string) (p Profile) {
	t.Helper()
	if err := p.Set(text); err != nil {
		t.Fatal(err)
	}
	return p
}

func endless() Feed[transactions.Happening] {
	return feedOf(transactions.Plain(transactions.Generate(transactions.Parameters{Customers: 100})))
}

func TestScheduleFollowsProfile(t *testing.T) {
	// The events due in each second. The first second is the warm-up.
	for text, want := range map[string][]float64{
		"ramp:0,1000":               {0, 100, 300, 500, 700, 900},
		"ramp:1000,0":               {1000, 900, 700, 500, 300, 100},
		"step:10,0,5000x500,20,300": {10, 10, 0, 5000, 20, 300},
		"spike:100,2000x100":        {100, 100, 100, 2000, 100, 100},
	} {
		o := Options{Profile: profileOf(t, text), Batch: 1, WarmUp: time.Second, For: 5 * time.Second}
		s := schedule{plan: newPlan(o)}
		got := make([]float64, len(want))
		for n := s.batchSize(); n > 0; n = s.batchSize() {
			got[s.take(n).due.Sub(s.begin)/time.Second] += float64(n)
		}
		for i := range want {
			target := *s.plan.rate(float64(i), float64(i+1))
			if math.Abs(got[i]-want[i]) > 1 || math.Abs(target-want[i]) > 1e-6 {
				t.Errorf("%s, second %d: %v events are due and the target is %v, want %v", text, i, got[i], target, want[i])
			}
		}
	}
}

func TestInvalidProfiles(t *testing.T) {
	for text, want := range map[string]string{
		"": "want ramp:", "ramp": "want ramp:", "ramp:1": "want ramp:", "wave:1,2": "want ramp:",
		"ramp:1,max": "plain rates", "step:0,0": "above 0", "step:1,,2": `"": want a number`, "step:-1": "from 0",
		"step:NaN": "from 0", "step:5x0": "batch size", "step:" + strings.Repeat("1,", 100) + "1": "at most 100",
	} {
		if err := new(Profile).Set(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzProfile(f *testing.F) {
	for _, text := range []string{"ramp:0,1e9", "step:1x1,maxx7,0", "spike:1e-300,5"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		o := Options{Batch: 100, For: time.Minute}
		if o.Profile.Set(text) != nil {
			return
		}
		s, last := schedule{plan: newPlan(o)}, time.Time{}
		for i, n := 0, s.batchSize(); n > 0 && i < 1000; i, n = i+1, s.batchSize() {
			due := s.take(n).due
			if due.Before(last) || due.Sub(s.begin) > o.For {
				t.Fatalf("batch %d is due at %v, after one at %v", i, due, last)
			}
			last = due
		}
	})
}

// The stall begins with the tenth batch and outlasts the first phase, so every later batch of that phase waits.
func TestProfileChargesStallToItsPhase(t *testing.T) {
	f := newFakeCluster()
	f.pause = 600 * time.Millisecond
	r, err := Run(t.Context(), endless(), Options{
		Conns: f.serve(t), Profile: profileOf(t, "step:100x1,maxx50"), For: time.Second, Streams: 1,
		Every: 100 * time.Millisecond,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Phases) != 2 || r.Phases[1].Target != "max" || r.Phases[1].Batch != 50 {
		t.Fatalf("phases: %+v", r.Phases)
	}
	if p := r.Phases[0]; p.Latency.P50 < 200 || p.Rate > 20 {
		t.Errorf("the stalled phase: %+v", p)
	}
	var events float64
	for _, i := range r.Timeline {
		events += i.Rate * i.Seconds
	}
	if math.Round(events) != float64(r.Acknowledged) {
		t.Errorf("the timeline has %v of %d events", events, r.Acknowledged)
	}
}

// The sender stalls while the cluster is idle. Timed from the actual send, only the first batch would look slow.
func TestLatencyCountsFromIntendedTime(t *testing.T) {
	w := feedOf(generated(2))
	events, stall := w.Events, sync.OnceFunc(func() { time.Sleep(500 * time.Millisecond) })
	w.Events = func(source string, some []transactions.Happening) []*granaryv1.Event {
		stall()
		return events(source, some)
	}
	r, err := Run(t.Context(), w, Options{
		Conns: newFakeCluster().serve(t), Profile: profileOf(t, "step:1e6"), For: time.Minute, Streams: 1, Batch: 10,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if fastest := r.Percentiles[0].Millis; r.Sent < 100 || fastest < 450 {
		t.Errorf("the fastest of %d events took %v ms after a stall of 500 ms", r.Sent, fastest)
	}
}

func TestReadMix(t *testing.T) {
	for name, o := range map[string]Options{"paced": {Rate: 5000}, "unpaced": {}} {
		t.Run(name, func(t *testing.T) {
			f := newFakeCluster()
			f.readPause = 30 * time.Millisecond
			o.Conns, o.Reads, o.Batch = f.serve(t), 0.75, 7
			r, err := Run(t.Context(), feedOf(generated(2)), o, nil)
			if err != nil {
				t.Fatal(err)
			}
			if r.Sent == 0 || r.Reads.Answered != 3*r.Sent || len(r.Reads.Failed) > 0 {
				t.Errorf("%d events, reads %+v", r.Sent, r.Reads)
			}
			if fastest := r.Reads.Percentiles[0].Millis; fastest < 29 {
				t.Errorf("a read took %v ms: event latencies were mixed in", fastest)
			}
		})
	}
}
