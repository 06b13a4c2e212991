package flow

import (
	"math"
	"slices"
	"testing"
	"time"
)

const batchCost = 100 * EventCost

// model is a cluster with one FIFO queue, followed by a fixed latency for disks and network. Each gateway has a
// controller with streams that always have another batch.
type model struct {
	now      time.Time
	timers   []timer // ordered
	gateways []*Controller

	service, latency time.Duration // per batch
	debt             float64
	calls            bool // at the first gateway
	freeAt           time.Time

	served   []int // batches by gateway
	maxQueue time.Duration
}

type timer struct {
	at  time.Time
	run func()
}

// newModel serves 50,000 events per second.
func newModel(gateways, streams int) *model {
	m := &model{now: time.Unix(1e9, 0), service: 2 * time.Millisecond, latency: time.Millisecond}
	m.served = make([]int, gateways)
	for i := range gateways {
		var c *Controller
		var wakeAt time.Time
		c = New(func(after time.Duration) {
			if at := m.now.Add(after); !at.Equal(wakeAt) {
				wakeAt = at
				m.after(after, func() { c.Tick(m.now) })
			}
		})
		c.Announce = func(r Report) {
			r, _ = DecodeReport(r.Encode())
			for _, other := range m.gateways {
				if other != c {
					other.Observe(m.now, uint64(i), r)
				}
			}
		}
		m.gateways = append(m.gateways, c)
		// The last node has the slow disk and the debt. A commit takes three times the latency.
		m.every(time.Second, func() {
			if i == gateways-1 {
				c.Sample(m.now, m.latency/2, m.latency/2, m.debt)
			} else {
				c.Sample(m.now, 0, 0, 0)
			}
		})
		for range streams {
			m.after(time.Duration(i)*time.Second, func() { m.stream(i, new(Source)) })
		}
	}
	m.every(10*time.Millisecond, func() {
		if m.calls {
			m.gateways[0].Call(m.now)
		}
	})
	return m
}

func (m *model) after(d time.Duration, run func()) {
	at := m.now.Add(d)
	i, _ := slices.BinarySearchFunc(m.timers, at.Add(1), func(t timer, at time.Time) int { return t.at.Compare(at) })
	m.timers = slices.Insert(m.timers, i, timer{at, run})
}

func (m *model) every(d time.Duration, run func()) { m.after(d, func() { run(); m.every(d, run) }) }

func (m *model) stream(gateway int, source Source) {
	c, t := m.gateways[gateway], &Ticket{Source: source, Cost: batchCost, Parts: 1}
	t.Grant = func() {
		queue := max(0, m.freeAt.Sub(m.now))
		m.freeAt, m.maxQueue = m.now.Add(queue+m.service), max(m.maxQueue, queue)
		m.after(queue+m.service+3*m.latency, func() { m.served[gateway]++; c.Done(m.now, t) })
		m.after(0, func() { m.stream(gateway, source) })
	}
	c.Request(m.now, t)
}

// run returns the share of the capacity that was used.
func (m *model) run(d time.Duration) float64 {
	clear(m.served)
	m.maxQueue = 0
	end := m.now.Add(d)
	for !m.timers[0].at.After(end) {
		t := m.timers[0]
		m.now, m.timers = t.at, m.timers[1:]
		t.run()
	}
	m.now = end
	total := 0
	for _, n := range m.served {
		total += n
	}
	return float64(total) * float64(m.service) / float64(d)
}

func (m *model) expect(t *testing.T, what string, minQueue, maxQueue time.Duration) {
	t.Helper()
	if used := m.run(2 * time.Second); used < 0.95 || m.maxQueue < minQueue || m.maxQueue > maxQueue {
		t.Errorf("%s: %.2f of the capacity with a queue of %v, want %v to %v", what, used, m.maxQueue, minQueue, maxQueue)
	}
}

func TestBulkWorkYieldsToCallsAtAnyGateway(t *testing.T) {
	for _, streams := range []int{1, 100} {
		m := newModel(3, streams)
		m.run(10 * time.Second)
		m.expect(t, "without calls", bulkDelay/2, bulkDelay*3/2)
		m.calls = true
		m.run(bulkDelay * 3 / 2)
		m.expect(t, "with calls", 0, 2*callDelay)
		if least, most := slices.Min(m.served), slices.Max(m.served); least < most/2 {
			t.Errorf("unfair shares: %v", m.served)
		}
		m.calls = false
		m.run(maxCredit + 3*time.Second)
		m.expect(t, "after the calls", bulkDelay/2, bulkDelay*3/2)
	}
}

func TestOccasionalCallsDoNotSlowBulkWork(t *testing.T) {
	m := newModel(1, 4)
	m.every(time.Second, func() { m.gateways[0].Call(m.now) })
	m.run(10 * time.Second)
	m.expect(t, "one call per second", bulkDelay/2, bulkDelay*3/2)
}

func TestLatencyAloneKeepsThroughput(t *testing.T) {
	for _, latency := range []time.Duration{10 * time.Millisecond, 200 * time.Millisecond} {
		m := newModel(3, 4)
		m.calls = true
		m.run(5 * time.Second)
		m.latency = latency
		m.run(roundTripSamples*time.Second + 200*latency)
		m.expect(t, latency.String(), 0, 2*(callDelay+latency))
	}
}

func TestRecoversFromStall(t *testing.T) {
	m := newModel(3, 4)
	m.calls = true
	m.run(5 * time.Second)
	m.freeAt = m.now.Add(3 * time.Second)
	m.run(3*time.Second + 300*time.Millisecond)
	m.expect(t, "after a stall", 0, 2*callDelay)
}

func TestStreamsNeverStarve(t *testing.T) {
	m := newModel(1, 4)
	m.calls, m.debt, m.service = true, 1e6, 100*time.Millisecond
	m.run(10 * time.Second)
	if m.run(10 * time.Second); m.served[0] < 10*minRate/batchCost*9/10 {
		t.Errorf("%d batches in 10 s", m.served[0])
	}
}

func TestSealingDebtSettles(t *testing.T) {
	const segment, sealed = 1000.0, 100 // in batches, and batches per second: a fifth of the capacity
	m := newModel(3, 4)
	for range 120 {
		m.debt += (m.run(time.Second)/m.service.Seconds() - sealed) / segment
	}
	if rate := m.run(10*time.Second) / m.service.Seconds(); m.debt > 8 || math.Abs(rate-sealed) > sealed/5 {
		t.Errorf("%.0f batches per second with a debt of %.1f segments", rate, m.debt)
	}
	m.debt = 0
	m.run(5 * time.Second)
	m.expect(t, "without debt", 0, bulkDelay*3/2)
}

func TestStalledSourceBlocksOnlyItself(t *testing.T) {
	now, wake, granted := time.Unix(1e9, 0), time.Duration(0), ""
	c := New(func(after time.Duration) { wake = after })
	request := func(name string, source Source) *Ticket {
		t := &Ticket{Source: source, Cost: initialWindow, Parts: 2, Grant: func() { granted += name }}
		c.Request(now, t)
		return t
	}
	expect := func(want string) {
		t.Helper()
		if granted != want {
			t.Fatalf("granted %q, want %q", granted, want)
		}
	}
	first := request("a", "stalled")
	request("b", "stalled")
	c.Cancel(now, request("x", new(Source)))
	other := request("c", new(Source))
	expect("a")
	now = now.Add(wake)
	c.Tick(now)
	expect("ac")
	c.Cancel(now, other)
	c.Done(now, first)
	expect("ac")
	c.Done(now, first)
	expect("acb")
}

func TestOverdueWorkShrinksTheWindowUnlessOvertaken(t *testing.T) {
	for _, overtaken := range []bool{true, false} {
		now, c := time.Unix(1e9, 0), New(func(time.Duration) {})
		start := func() *Ticket {
			now = now.Add(time.Millisecond)
			t := &Ticket{Source: new(Source), Cost: initialWindow / 4, Parts: 1, Grant: func() {}}
			c.Request(now, t)
			return t
		}
		for range 20 {
			late := start()
			now = now.Add(5 * time.Second)
			if c.Tick(now); overtaken {
				other := start()
				c.Done(now, other)
			}
			c.Done(now, late)
		}
		if w := c.Stats().Window; overtaken && w < initialWindow || !overtaken && w > 2*minWindow || len(c.overdue) > 0 {
			t.Errorf("overtaken %t: window %d with %d overdue sources", overtaken, w, len(c.overdue))
		}
	}
}

func TestReportsExpire(t *testing.T) {
	now, c := time.Unix(1e9, 0), New(nil)
	c.Observe(now, 2, Report{Calls: true})
	during := c.Stats().Target
	c.Sample(now.Add(reportTTL+1), 0, 0, 0)
	if after := c.Stats().Target; during != callDelay || after != bulkDelay {
		t.Errorf("target %v with the report and %v after it", during, after)
	}
}

func FuzzReport(f *testing.F) {
	f.Add(Report{true, time.Millisecond, 2.5, time.Second}.Encode())
	f.Add([]byte{1})
	f.Add(slices.Repeat([]byte{0xff}, 2*reportSize))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, ok := DecodeReport(data)
		if again, _ := DecodeReport(r.Encode()); ok != (len(data) >= reportSize) || again != r {
			t.Fatalf("%+v became %+v", r, again)
		}
		c := New(nil)
		if c.Observe(time.Time{}, 1, r); c.target < callDelay || c.rate < minRate || c.window < minWindow {
			t.Errorf("%+v: target %v, rate %v, window %v", r, c.target, c.rate, c.window)
		}
	})
}
