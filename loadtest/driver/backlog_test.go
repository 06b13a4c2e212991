package driver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
)

// slowFeed takes a time for each event.
type slowFeed time.Duration

func (f slowFeed) Next() (int, error) {
	time.Sleep(time.Duration(f))
	return 0, nil
}

// The runs have 10 s of virtual time and 10 callers.
func TestEveryDueEventIsAccountedFor(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		o Options
		// Calls take latency, but wait for the end of a stall that begins after 4 s.
		latency, stall, feed time.Duration
		due, unsent          uint64
		leastP50             float64
		bottleneck           bool
	}{
		"healthy":             {o: Options{Rate: 100}, latency: ms, due: 1000},
		"stall past the end":  {o: Options{Rate: 100}, latency: ms, stall: 8 * time.Second, due: 1000, leastP50: 2000},
		"stall past overtime": {o: Options{Rate: 100, Reads: 0.5}, stall: 20 * time.Second, due: 1000, unsent: 590},
		"stall in a profile": {o: Options{Profile: profileOf(t, "step:100,0,200,100")}, stall: 20 * time.Second,
			due: 1000, unsent: 740},
		"slow generator":               {o: Options{Rate: 100}, latency: ms, feed: 12 * ms, due: 1000, bottleneck: true},
		"slow cluster at full speed":   {latency: 100 * ms, feed: ms},
		"slow generator at full speed": {latency: ms, feed: 10 * ms, bottleneck: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				frozen := time.Now().Add(4 * time.Second)
				w := Feed[int]{Next: slowFeed(c.feed).Next}
				w.Read = func(context.Context, grpc.ClientConnInterface, int) error { return nil }
				w.Call = func(context.Context, grpc.ClientConnInterface, int) (bool, error) {
					if time.Since(frozen) > -ms {
						time.Sleep(time.Until(frozen.Add(c.stall)))
					}
					time.Sleep(c.latency)
					return false, nil
				}
				o := c.o
				o.Conns, o.For, o.Callers = make([]grpc.ClientConnInterface, 1), 10*time.Second, 10
				r, err := Run(t.Context(), w, o, nil)
				if err != nil {
					t.Fatal(err)
				}
				if c.due > 0 && r.Acknowledged+r.Unsent != c.due || r.Unsent != c.unsent {
					t.Errorf("%d acknowledged and %d unsent, want %d unsent of %d", r.Acknowledged, r.Unsent, c.unsent, c.due)
				}
				if r.Reads != nil && r.Reads.Answered+r.Reads.Failed["unsent"] != c.due {
					t.Errorf("of %d reads: %+v", c.due, r.Reads)
				}
				if r.Latency.P50 < c.leastP50 || r.Generator.Bottleneck != c.bottleneck {
					t.Errorf("latency %+v, generator %+v", r.Latency, r.Generator)
				}
			})
		})
	}
}
