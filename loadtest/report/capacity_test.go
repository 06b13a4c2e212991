package report

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/driver"
)

// fakeServer serves calls one by one in virtual time.
type fakeServer struct {
	// cost is that of a call to the server, and generating that of an event to the generator.
	cost, generating time.Duration
	// maxQueue is the wait at which it refuses calls, or 0.
	maxQueue time.Duration

	mu   sync.Mutex
	free time.Time
}

func (s *fakeServer) Next() (int, error) {
	time.Sleep(s.generating)
	return 0, nil
}

func (s *fakeServer) call(context.Context, grpc.ClientConnInterface, int) (bool, error) {
	s.mu.Lock()
	wait := max(0, time.Until(s.free))
	if s.maxQueue > 0 && wait > s.maxQueue {
		s.mu.Unlock()
		return false, status.Error(codes.ResourceExhausted, "")
	}
	s.free = time.Now().Add(wait + s.cost)
	s.mu.Unlock()
	time.Sleep(wait + s.cost)
	return false, nil
}

func (s *fakeServer) run(rate float64) (*Result, error) {
	w := driver.Feed[int]{Next: s.Next, Call: s.call}
	load, err := driver.Run(context.Background(), w, driver.Options{Conns: make([]grpc.ClientConnInterface, 1), Rate: rate,
		For: 5 * time.Second, Callers: 200}, nil)
	return &Result{Load: load}, err
}

func thresholdsOf(t *testing.T, texts string) (all []Threshold) {
	t.Helper()
	for _, text := range strings.Fields(texts) {
		threshold, err := ParseThreshold(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, threshold)
	}
	return all
}

func TestFindCapacity(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		server    *fakeServer
		gate      string
		low, high float64
		limit     Limit
		says      string
	}{
		"queues":         {&fakeServer{cost: 4 * ms}, "p99>100ms", 238, 255, LimitCluster, "Capacity: 250 events/s"},
		"below start":    {&fakeServer{cost: 25 * ms}, "p99>100ms", 38, 41, LimitCluster, "Capacity: 40 events/s"},
		"refuses":        {&fakeServer{cost: 4 * ms, maxQueue: 20 * ms}, "errors>0", 238, 252, LimitCluster, "errors&"},
		"refuses freely": {&fakeServer{cost: 4 * ms, maxQueue: 20 * ms}, "p99>100ms", 250, 280, LimitCluster, "throughput"},
		"queues freely":  {&fakeServer{cost: 4 * ms}, "errors>0", 250, 280, LimitCluster, "throughput"},
		"slow generator": {&fakeServer{cost: ms, generating: 4 * ms}, "p99>100ms", 238, 255, LimitGenerator, "at least 250"},
		"too slow":       {&fakeServer{cost: 200 * ms}, "p99>100ms", 0, 0, LimitCluster, "no rate passed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				shown := 0
				r, err := FindCapacity(100, thresholdsOf(t, c.gate), c.server.run, func(Trial) { shown++ })
				if err != nil {
					t.Fatal(err)
				}
				got := r.Capacity
				if got.Rate < c.low || got.Rate > c.high || got.Limit != c.limit || shown != len(got.Trials) || shown > 10 {
					t.Errorf("got %v (%s) after %d trials", got.Rate, got.Limit, shown)
				}
				if got.Rate > 0 && r.Load.Sent != uint64(5*got.Rate) {
					t.Errorf("the result has %d events, which is not the run at %v/s", r.Load.Sent, got.Rate)
				}
				page := render(t, Page{Result: r})
				if strings.Count(page, "against offered load</h2>") != 2 || !strings.Contains(page, c.says) {
					t.Errorf("the page of %q lacks a chart, or %q", got, c.says)
				}
			})
		})
	}
}

func TestUnfinishedSearchIsALowerBound(t *testing.T) {
	broken := errors.New("the connection broke")
	r, err := FindCapacity(100, thresholdsOf(t, "degraded>50%"), func(rate float64) (*Result, error) {
		if rate > 200 {
			return nil, broken
		}
		return &Result{Load: &driver.Report{Sent: 100, Acknowledged: 100, Rate: rate},
			Traffic: &appload.Traffic{Decisions: 100, Degraded: 25}}, nil
	}, func(Trial) {})
	if c := r.Capacity; !errors.Is(err, broken) || !strings.HasPrefix(c.String(), "at least 200 ") ||
		c.Trials[1].Completed != 150 {
		t.Errorf("got %s with %+v, %v", c, c.Trials, err)
	}
}

func TestCapacityStatesDecisionsAndStalls(t *testing.T) {
	for stalledAt, want := range map[float64]string{
		0:   "300 events/s with 150 decisions/s",
		300: "288 events/s with 144 decisions/s, or more: a trial was much slower than one at a higher rate",
	} {
		r, _ := FindCapacity(100, thresholdsOf(t, "p99>300ms"), func(rate float64) (*Result, error) {
			load := &driver.Report{Sent: 100, Acknowledged: 100, Rate: rate, Latency: driver.Latency{P99: rate, Max: 1000}}
			if rate == stalledAt {
				load.Latency.P99 = 1000
			}
			return &Result{Load: load, Traffic: &appload.Traffic{Decisions: 50}}, nil
		}, func(Trial) {})
		if got := strings.TrimSuffix(r.Capacity.String(), ", so something stalled it"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestThresholdsCoverUnsentEventsAndDecisions(t *testing.T) {
	r := &Result{Load: &driver.Report{Sent: 500, Acknowledged: 500, Unsent: 300},
		Traffic: &appload.Traffic{Decisions: 200, Degraded: 20, Incomplete: 2}}
	for text, want := range map[string]float64{
		"errors>0": 300, "errors>0%": 37.5, "unsent>0": 300, "degraded>0": 20, "degraded>0%": 10, "incomplete>0%": 1,
	} {
		if c := thresholdsOf(t, text)[0].Check(r); !c.Failed || *c.Value != want {
			t.Errorf("%s: %s, want %v", text, c.Measured(), want)
		}
	}
}
