package driver

import (
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/transactions"
)

func TestRateIncludesAFinalOutage(t *testing.T) {
	c := newTally(Options{For: 10 * time.Second, Reads: 0.5})
	c.begin = time.Now().Add(-time.Second)
	c.from = c.begin
	c.sent.Add(200)
	c.answer(0, time.Millisecond, client.BatchResult{Events: 100})
	c.read(time.Millisecond, nil)
	c.read(0, errReadBacklog)
	c.flushed = 40 // the run waited 30 s for the missing answers
	if r := c.report(); r.Seconds != 10 || r.Rate != 10 || r.Reads.Rate != 0.1 {
		t.Errorf("%v events/s and %v reads/s over %v s", r.Rate, r.Reads.Rate, r.Seconds)
	}
}

func TestAShortFinalIntervalJoinsThePreviousOne(t *testing.T) {
	c := newTally(Options{})
	c.begin = time.Now().Add(-time.Second)
	c.answer(0, time.Millisecond, client.BatchResult{Events: 100})
	c.interval()
	c.answer(0, time.Millisecond, client.BatchResult{Events: 100})
	c.reopenInterval(time.Hour)
	c.interval()
	if i := c.timeline[0]; len(c.timeline) != 1 || math.Round(i.Rate*i.Seconds) != 200 {
		t.Errorf("got %+v, want one interval with 200 events", c.timeline)
	}
}

// The batches are large for the rate, so each stands for a good part of the run.
func TestNoRateExceedsItsTarget(t *testing.T) {
	var pause Profile
	if err := pause.Set("step:500,0"); err != nil {
		t.Fatal(err)
	}
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		o    Options
		most float64
	}{
		"whole batches": {Options{Rate: 500, For: 400 * ms}, 500},
		"partial batch": {Options{Rate: 500, For: 300 * ms}, 500},
		"final pause":   {Options{Profile: pause, For: 600 * ms}, 250},
	} {
		feed := transactions.Plain(transactions.Generate(transactions.Parameters{Customers: 100}))
		c.o.Conns, c.o.Streams, c.o.Forget = newFakeCluster().serve(t), 1, true
		r, err := Run(t.Context(), feedOf(feed), c.o, nil)
		if err != nil {
			t.Fatal(err)
		}
		if r.Rate > c.most*1.001 || float64(r.Sent) > c.most*c.o.For.Seconds()+0.5 {
			t.Errorf("%s: sent %d and reported %v events/s, want at most %v", name, r.Sent, r.Rate, c.most)
		}
		for _, p := range r.Phases {
			if p.Rate > 500*1.001 {
				t.Errorf("%s: a phase reports %v events/s", name, p.Rate)
			}
		}
	}
}
