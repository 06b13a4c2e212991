package flow

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// A gateway has workPerMilli units of CPU time in each millisecond, and so serves capacity calls.
const workPerMilli, callWork, refusalWork, capacity = 40, 20, 1, workPerMilli / callWork

// caller is one kind of client, with its results.
type caller struct {
	// perSecond calls start whatever the replies. With 0, each result starts the next call.
	perSecond int
	key       string
	timeout   time.Duration
	// retries repeats a refusal or a timeout for up to two seconds.
	retries bool
	// stall is how long its calls wait outside the queue for the CPU, as for a shard without a leader.
	stall time.Duration
	// work replaces callWork.
	work int
	// refusedForFree replaces refusalWork with 0.
	refusedForFree bool

	offered, answered, refused, refusedKey, late int
	longest                                      time.Duration
}

type attempt struct {
	*Ticket
	caller      *caller
	began, sent time.Time
	ended       bool
}

// gateway serves admitted calls in order. It uses only the controller's own timer.
type gateway struct {
	*Controller
	now     time.Time
	due     map[time.Time][]func()
	wakeAt  time.Time
	granted []*attempt
	queue   []*attempt
	work    int
	// speed multiplies the capacity.
	speed int
	// paused stops the service. deepest is the longest queue for the CPU.
	paused  bool
	deepest int
}

func newGateway() *gateway {
	g := &gateway{now: time.Unix(1e9, 0), due: map[time.Time][]func(){}, speed: 1}
	g.Controller = New(func(after time.Duration) { g.wakeAt = g.now.Add(after) })
	return g
}

func (g *gateway) after(d time.Duration, f func()) {
	at := g.now.Add(max(d, time.Millisecond).Truncate(time.Millisecond))
	g.due[at] = append(g.due[at], f)
}

func (g *gateway) call(c *caller) {
	c.offered++
	g.send(c, g.now)
}

func (g *gateway) send(c *caller, began time.Time) {
	a := &attempt{caller: c, began: began, sent: g.now, Ticket: &Ticket{Keys: []Key{{Grain: c.key, Name: "device"}}}}
	if c.key == "" {
		a.Keys = nil
	}
	a.Grant = func() { g.granted = append(g.granted, a) }
	if a.Refusal = g.Shed(g.now); a.Refusal != nil || !g.Admit(g.now, a.Ticket) {
		a.Grant()
	}
	if c.timeout > 0 {
		g.after(c.timeout, func() { g.giveUp(a) })
	}
}

func (g *gateway) giveUp(a *attempt) {
	if a.ended {
		return
	}
	a.ended = true
	a.caller.late++
	a.Abandon()
	if a.state == queued {
		g.Cancel(g.now, a.Ticket)
	}
	g.retry(a, 0)
}

func (g *gateway) retry(a *attempt, delay time.Duration) {
	switch {
	case a.caller.retries && g.now.Add(delay).Sub(a.began) < 2*time.Second:
		g.after(delay, func() { g.send(a.caller, a.began) })
	case a.caller.perSecond == 0:
		g.after(delay, func() { g.call(a.caller) })
	}
}

func (g *gateway) start(a *attempt) {
	switch c := a.caller; {
	case a.Refusal != nil:
		if !c.refusedForFree {
			g.work -= refusalWork
		}
		a.ended = true
		c.refused++
		if a.Refusal.Key != nil {
			c.refusedKey++
		}
		g.retry(a, a.Refusal.RetryDelay)
	case c.stall > 0:
		a.SkipLatency()
		g.after(c.stall, func() { g.answer(a) })
	default:
		g.queue = append(g.queue, a)
	}
}

func (g *gateway) answer(a *attempt) {
	g.Done(g.now, a.Ticket)
	if c := a.caller; !a.ended {
		a.ended = true
		c.answered++
		c.longest = max(c.longest, g.now.Sub(a.sent))
		if c.perSecond == 0 {
			g.after(0, func() { g.call(c) })
		}
	}
}

// run resets the callers' results first.
func (g *gateway) run(d time.Duration, callers ...*caller) {
	g.deepest = 0
	for _, c := range callers {
		c.offered, c.answered, c.refused, c.refusedKey, c.late, c.longest = 0, 0, 0, 0, 0, 0
	}
	for ms := range int(d.Milliseconds()) {
		g.now = g.now.Add(time.Millisecond)
		if !g.wakeAt.IsZero() && !g.now.Before(g.wakeAt) {
			g.wakeAt = time.Time{}
			g.Tick(g.now)
		}
		for _, f := range g.due[g.now] {
			f()
		}
		delete(g.due, g.now)
		for _, c := range callers {
			for range (ms+1)*c.perSecond/1000 - ms*c.perSecond/1000 {
				g.call(c)
			}
		}
		g.serve()
	}
}

func (g *gateway) serve() {
	for _, a := range g.granted {
		g.start(a)
	}
	g.granted, g.deepest = nil, max(g.deepest, len(g.queue))
	g.work += g.speed * workPerMilli
	for ; len(g.queue) > 0 && g.work > 0 && !g.paused; g.queue = g.queue[1:] {
		g.work -= max(callWork, g.queue[0].caller.work)
		g.answer(g.queue[0])
	}
	g.work = min(g.work, 0)
}

func times(load float64) int { return int(load * capacity * 1000) }

// share returns the part of the capacity that has reached a waiting caller.
func (c *caller) share(d time.Duration) float64 {
	return float64(c.answered) / float64(capacity*d.Milliseconds())
}

func TestOverloadHasAPlateau(t *testing.T) {
	for _, c := range []*caller{
		{perSecond: times(1.05), timeout: 500 * time.Millisecond},
		{perSecond: times(1.05)},
		{perSecond: times(2), timeout: 500 * time.Millisecond},
		{perSecond: times(4), timeout: 500 * time.Millisecond},
		{perSecond: times(3), timeout: 150 * time.Millisecond, retries: true},
		{perSecond: times(3), timeout: 400 * time.Millisecond, retries: true},
		{perSecond: times(3), timeout: 2 * time.Second, retries: true},
	} {
		g, calm, name := newGateway(), &caller{perSecond: times(0.5)}, fmt.Sprintf("%+v", *c)
		g.run(2*time.Second, calm)
		first := 10 * time.Second
		if c.perSecond < times(2) { // its backlog grows slowly
			first = 25 * time.Second
		}
		g.run(first, c)
		onset, deepest := c.share(first), g.deepest
		g.run(2*time.Second, c)
		if lasting := c.share(2 * time.Second); onset < 0.45 || lasting < 0.6 || deepest > 500 ||
			c.longest > 2*usualDelay || c.refusedKey > 0 {
			t.Errorf("%s: %.2f of the capacity at first, with up to %d calls running; then %.2f, in up to %v", name, onset,
				deepest, lasting, c.longest)
		}
		if used := c.answered*callWork + c.refused*refusalWork; used < 2000*workPerMilli*99/100 {
			t.Errorf("%s: %d answers and %d refusals leave over 1%% of the CPU time idle or wasted", name, c.answered, c.refused)
		}
		g.run(2*time.Second, calm) // the last retries
		g.run(time.Second, calm)
		if calm.refused > 0 || calm.longest > 5*time.Millisecond {
			t.Errorf("%s: afterwards %+v", name, calm)
		}
	}
}

// Refusals are free here, so the gateway must refuse exactly the calls that it cannot serve.
func TestWritesBeyondCapacityAreRefused(t *testing.T) {
	g, c := newGateway(), &caller{perSecond: times(2), refusedForFree: true}
	g.run(5*time.Second, c)
	g.run(5*time.Second, c)
	if c.refused < 9900 || c.refused > 10_100 || c.longest > 2*usualDelay {
		t.Errorf("%d of 20,000 were refused, and the others took up to %v", c.refused, c.longest)
	}
}

func TestAttackOnOneKeyHarmsNoOtherCaller(t *testing.T) {
	for _, bot := range []*caller{
		{perSecond: times(1.5), key: "bot", timeout: time.Second},
		{perSecond: times(8), key: "bot", timeout: time.Second},
		{perSecond: times(0.5), key: "bot", work: 5 * callWork},
	} {
		g, customers := newGateway(), &caller{perSecond: times(0.25), timeout: time.Second}
		g.run(time.Second, customers)
		for _, longest := range []time.Duration{2 * usualDelay, heavyDelay / 2} { // the onset, and then
			g.run(5*time.Second, customers, bot)
			if customers.refused+customers.late > 0 || customers.longest > longest {
				t.Errorf("beside %+v, the customers have got %+v", bot, customers)
			}
		}
		if bot.refusedKey == 0 || bot.refusedKey < bot.refused || bot.late > bot.offered/100 {
			t.Errorf("the bot has got %+v", bot)
		}
		if keys := g.RefusedKeys(g.now); !slices.Equal(keys, []Key{{Grain: "bot", Name: "device"}}) {
			t.Errorf("the refused keys are %v", keys)
		}
		g.run(keyShown+5*time.Second, customers)
		if len(g.RefusedKeys(g.now)) > 0 || len(g.calls.keys) > 0 {
			t.Errorf("afterwards, %v are shown and %d counted", g.RefusedKeys(g.now), len(g.calls.keys))
		}
	}
}

func TestCallersThatTakeTurnsAreNeverRefused(t *testing.T) {
	for _, key := range []string{"", "one"} {
		for _, work := range []int{callWork, 50 * callWork} {
			for _, callers := range []int{MinCallers, burstCalls} {
				g, c := newGateway(), &caller{key: key, work: work}
				for range callers {
					g.call(c)
				}
				g.run(20*time.Second, c)
				if c.refused > 0 || c.share(20*time.Second) < 0.95*callWork/float64(work) {
					t.Errorf("%d callers have got %+v", callers, c)
				}
			}
		}
	}
	g, c := newGateway(), &caller{}
	for range 1500 {
		g.call(c)
	}
	g.run(20*time.Second, c)
	if c.refused > 0 {
		t.Errorf("1,500 callers have got %+v", c)
	}
}

func TestOverloadEndsForCallersThatTakeTurns(t *testing.T) {
	for _, key := range []string{"", "one"} {
		g, c := newGateway(), &caller{key: key}
		for range MinCallers {
			g.call(c)
		}
		g.run(5*time.Second, c, &caller{perSecond: times(4), key: key})
		g.run(2*time.Second, c)
		g.run(2*time.Second, c)
		if c.refused > 0 || g.Overloaded(g.now) {
			t.Errorf("after a flood, %+v", c)
		}
	}
}

func TestBurstIsNotRefused(t *testing.T) {
	for _, earlierLoad := range []float64{0, 2} {
		g, burst := newGateway(), &caller{perSecond: 50_000_000}
		g.run(10*time.Second, &caller{perSecond: times(earlierLoad)})
		g.run(3*time.Second, &caller{perSecond: times(earlierLoad / 4)})
		g.Refused.Store(0)
		g.run(time.Millisecond, burst)
		g.run(30*time.Second, &caller{perSecond: times(0.1)})
		if burst.answered != 50_000 || g.Refused.Load() > 0 {
			t.Errorf("after a load of %v, %d calls were refused, and the burst has got %+v", earlierLoad, g.Refused.Load(),
				burst)
		}
	}
}

func TestOneStallRefusesNoWrite(t *testing.T) {
	for _, key := range []string{"", "one"} {
		g, c := newGateway(), &caller{perSecond: times(0.6), key: key}
		g.speed = 3
		for i := range 5 {
			g.paused = false
			g.run(2*time.Second, c)
			g.paused = true
			g.run(3*time.Second+time.Duration(i)*57*time.Millisecond, c)
			if g.Refused.Load() > 0 || g.CallLatency() == 0 {
				t.Fatalf("%d refused; latency %v", g.Refused.Load(), g.CallLatency())
			}
		}
	}
}

func TestShortStallsUnderHighLoadRefuseNoWrite(t *testing.T) {
	g, c := newGateway(), &caller{perSecond: times(0.7)}
	for stall := 50 * time.Millisecond; stall < 400*time.Millisecond; stall += 7 * time.Millisecond {
		g.paused = false
		g.run(2*time.Second, c)
		g.paused = true
		g.run(stall, c)
	}
	if refused := g.Refused.Load(); refused > 0 {
		t.Errorf("%d calls were refused", refused)
	}
}

// Each call that waits costs an HTTP/1.1 client a connection, and opening those deepens the overload.
func TestSteepFloodIsRefusedEarly(t *testing.T) {
	for start := range 10 {
		g, c := newGateway(), &caller{perSecond: times(1), work: 3 * callWork}
		g.run(time.Second+time.Duration(start)*10*time.Millisecond, &caller{perSecond: times(0.1)})
		for g.Refused.Load() == 0 {
			g.run(time.Millisecond, c)
			if backlog := g.calls.usual.backlog; backlog > burstCalls {
				t.Fatalf("%d calls are unanswered, and none was refused", backlog)
			}
		}
	}
}

func TestVerySlowAppHasAPlateau(t *testing.T) {
	const slowdown = 50 // 64 calls take 1.6 s
	g, c := newGateway(), &caller{perSecond: times(3.0 / slowdown), work: slowdown * callWork, timeout: time.Second}
	g.run(10*time.Second, c)
	g.run(20*time.Second, c)
	if share := slowdown * c.share(20*time.Second); share < 0.8 {
		t.Errorf("%.2f of the capacity: %+v", share, c)
	}
}

func TestUnavailableShardsAreNoSurge(t *testing.T) {
	for _, key := range []string{"", "one"} {
		g, others := newGateway(), &caller{perSecond: times(0.5)}
		stalled := &caller{perSecond: times(5), stall: 3 * time.Second, key: key}
		g.run(time.Second, others, stalled)
		g.run(10*time.Second, others, stalled)
		if g.Refused.Load() > 0 || others.longest > 10*time.Millisecond {
			t.Errorf("%d calls were refused, and the others have got %+v", g.Refused.Load(), others)
		}
	}
}

func TestUnavailableShardsAreNoSurgeBesideAStandingQueue(t *testing.T) {
	g, others := newGateway(), &caller{perSecond: times(1)}
	g.paused = true
	g.run(100*time.Millisecond, others)
	g.paused = false
	g.run(5*time.Second, others, &caller{perSecond: times(1), stall: time.Hour})
	if g.Refused.Load() > 0 {
		t.Errorf("%d calls were refused, and the others have got %+v", g.Refused.Load(), others)
	}
}

func TestStalledWritesDoNotHoldTheLimit(t *testing.T) {
	g := newGateway()
	g.run(5*time.Second, &caller{perSecond: times(2)})
	g.queue = nil // never answered
	calm := &caller{perSecond: times(0.5)}
	g.run(2*time.Second, calm)
	g.run(time.Second, calm)
	if calm.refused > 0 || calm.longest > 10*time.Millisecond {
		t.Errorf("got %+v", calm)
	}
	g.speed = 25
	busy := &caller{perSecond: times(25)}
	g.run(time.Second, busy)
	if busy.refused > 0 {
		t.Errorf("at 50 times the rate, got %+v", busy)
	}
}

func TestOnlyACallThatHasWaitedIsRefusedForItsDeadline(t *testing.T) {
	g, loop := newGateway(), &caller{}
	g.run(5*time.Second, &caller{perSecond: times(2)})
	g.run(3*time.Second, &caller{perSecond: times(0.5)}) // the overload ends
	hurried := &Ticket{Deadline: g.now.Add(time.Microsecond)}
	if g.Admit(g.now, hurried) || hurried.Refusal != nil {
		t.Fatal("an idle gateway has not started the call")
	}
	g.Done(g.now, hurried)
	for range burstCalls {
		g.call(loop)
	}
	g.run(2*time.Second, loop)
	hurried = &Ticket{Deadline: g.now.Add(usualDelay), Grant: func() {}}
	patient := &Ticket{Deadline: g.now.Add(time.Second), Grant: func() {}}
	g.Admit(g.now, hurried)
	g.Admit(g.now, patient)
	g.run(usualDelay, loop)
	if hurried.Refusal == nil || patient.Refusal != nil || patient.state == queued || loop.refused > 0 {
		t.Errorf("the calls have got %v and %v, and the others %+v", hurried.Refusal, patient.Refusal, loop)
	}
}

func TestModesOfAPool(t *testing.T) {
	g := newGateway()
	seen := []mode{open}
	for _, c := range []*caller{
		{perSecond: times(0.5)},
		{perSecond: times(1), work: 3 * callWork},
		{perSecond: times(1), work: 3 * callWork, timeout: 50 * time.Millisecond},
		{perSecond: times(0.5)},
	} {
		for range 3000 {
			g.run(time.Millisecond, c)
			now := g.calls.usual.mode
			seen = slices.Compact(append(seen, now))
			if pause := g.ConnectionPause(g.now); pause > maxConnectionPause || pause > 0 != (now == impatient) {
				t.Fatalf("connections pause for %v in mode %d", pause, now)
			}
		}
	}
	if want := []mode{open, alert, shedding, impatient, open}; !slices.Equal(seen, want) {
		t.Errorf("the modes were %v, want %v", seen, want)
	}
}
