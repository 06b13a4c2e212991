package driver

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
)

func TestRateIncludesAFinalOutage(t *testing.T) {
	c := newTally(Options{For: 10 * time.Second, Reads: 0.5})
	c.begin = time.Now().Add(-time.Second)
	c.from = c.begin
	c.sent.Add(200)
	c.answer(time.Millisecond, client.BatchResult{Events: 100})
	c.read(time.Millisecond, nil)
	c.read(0, errReadBacklog)
	c.flushed = 40 // the run waited 30 s for the missing answers
	if r := c.report(); r.Seconds != 10 || r.Rate != 10 || r.Reads.Rate != 0.1 {
		t.Errorf("%v events/s and %v reads/s over %v s", r.Rate, r.Reads.Rate, r.Seconds)
	}
}
