package replica

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

const slowCost = 40_000

// Begin implements [actors.Watch]. It advances the clock by the cost of a turn.
func (l *leader) Begin(_ actors.Identity, _, key, _ string) { l.clock += l.costs[key] }

// End implements [actors.Watch].
func (l *leader) End() {}

// askers ask some grains in turn.
type askers struct {
	// With a perSecond of 0, each answer starts the next ask.
	perSecond     int64
	first, grains int
	timeout       int64

	offered, answered, late, refused, refusedKey int
	longest                                      int64
	deadlines                                    []deadline
}

type deadline struct {
	at  int64
	ask *actors.Batch
}

// newSlowLeader makes the first grains slow.
func newSlowLeader(t *testing.T, grains int) *leader {
	l := newLeader(t)
	l.costs = map[string]int64{}
	for n := range grains {
		l.costs[l.key(1, n)] = slowCost
	}
	return l
}

func (l *leader) ask(a *askers) {
	b, sent := l.batch(a.first+a.offered%max(1, a.grains), &probev1.Measured{}), l.clock
	a.offered++
	b.Ask, b.Done = true, func(b *actors.Batch) {
		switch took := l.clock - sent; {
		case b.Why == flow.SlowKey:
			a.refusedKey++
		case b.Refused != actors.Folded:
			a.refused++
		case a.timeout > 0 && took > a.timeout:
			a.late++
		default:
			a.answered, a.longest = a.answered+1, max(a.longest, took)
		}
		if a.perSecond == 0 {
			l.ask(a)
		}
	}
	l.Post(b)
	if a.timeout > 0 {
		a.deadlines = append(a.deadlines, deadline{sent + a.timeout, b})
	}
}

// serveFor returns the time of the longest run.
func (l *leader) serveFor(d time.Duration, all ...*askers) (longest int64) {
	for start := l.clock; l.clock-start < d.Microseconds(); l.clock += 1000 {
		for _, a := range all {
			for int64(a.offered) < (l.clock-start)*a.perSecond/1e6 {
				l.ask(a)
			}
			for ; len(a.deadlines) > 0 && a.deadlines[0].at <= l.clock; a.deadlines = a.deadlines[1:] {
				l.Post(actors.GiveUp{Batch: a.deadlines[0].ask})
			}
		}
		if len(l.inbox.inputs) == 0 {
			continue
		}
		began := l.clock
		for _, p := range l.Run(began).Proposals {
			l.Post(l.commit(p.Data))
		}
		l.Reply()
		longest = max(longest, l.clock-began)
	}
	return longest
}

func TestSlowGrainFillsOnlyItsOwnLine(t *testing.T) {
	l, hot, others := newSlowLeader(t, 1), &askers{perSecond: 100}, &askers{perSecond: 200, first: 1, grains: 20}
	if longest := l.serveFor(10*time.Second, hot, others); longest > 4*slowCost {
		t.Errorf("a run took %d µs", longest)
	}
	if hot.answered < 230 || hot.refusedKey < 650 || hot.refused > 0 || hot.longest > 3e6 {
		t.Errorf("the slow grain has got %+v", hot)
	}
	if others.refused+others.refusedKey > 0 || others.longest > 6*slowCost || others.answered < 1950 {
		t.Errorf("the other grains have got %+v", others)
	}
}

func TestManySlowGrainsAreRefusedByTheirShard(t *testing.T) {
	l, all := newSlowLeader(t, 200), &askers{perSecond: 100, grains: 200}
	longest := l.serveFor(5*time.Second, all)
	if longest > slowCost || all.answered < 110 || all.refused < 200 || all.refusedKey > 0 {
		t.Errorf("runs took up to %d µs, and the callers have got %+v", longest, all)
	}
}

func TestCallersThatTakeTurnsFitInALine(t *testing.T) {
	l, hot := newSlowLeader(t, 1), &askers{}
	for range flow.MinCallers {
		l.ask(hot)
	}
	l.serveFor(10*time.Second, hot)
	if hot.refused+hot.refusedKey > 0 || hot.answered < 230 {
		t.Errorf("got %+v", hot)
	}
}

func TestSlowGrainAnswersImpatientCallersInTime(t *testing.T) {
	l, hot := newSlowLeader(t, 1), &askers{perSecond: 100, timeout: 500_000}
	l.serveFor(10*time.Second, hot)
	if hot.answered < 200 {
		t.Errorf("of 250 turns, %d were in time and %d late", hot.answered, hot.late)
	}
}

// queued posts asks of the slow grain 0, of which the first one runs.
func (l *leader) queued(n int) (asks []*actors.Batch) {
	for range n {
		b := l.batch(0, &probev1.Measured{})
		b.Ask, asks = true, append(asks, b)
		l.Post(b)
	}
	return asks
}

func TestAskWhoseCallerHasLeftDoesNotRun(t *testing.T) {
	l := newSlowLeader(t, 1)
	asks := l.queued(3)
	l.run(actors.GiveUp{Batch: asks[1]})
	if len(l.done) != 3 || asks[1].Refused != actors.Overloaded || asks[2].Results[0].Seq != 2 || l.Busy() {
		t.Errorf("answered %v", l.done)
	}
}

func TestQueuedAsksEndWithTheLeadership(t *testing.T) {
	l := newSlowLeader(t, 1)
	asks := l.queued(3)
	l.run(actors.Lost{})
	l.wantDone(actors.Unavailable, asks...)
	if asks[0].Untaken || !asks[1].Untaken || !asks[2].Untaken {
		t.Errorf("want only the first ask taken: %v", asks)
	}
}

func TestSlowGrainParksOneAskAtATime(t *testing.T) {
	l := newSlowLeader(t, 1)
	l.queued(4)
	l.run()
	for range 3 {
		b := l.waiting(0)
		b.Ask = true
		l.Post(b)
	}
	l.run()
	if parked, _ := l.parked.Size(); parked != 1 || !l.Busy() {
		t.Errorf("%d asks are parked", parked)
	}
	for range 3 {
		l.timeOut()
	}
	if len(l.done) != 7 || l.Busy() {
		t.Errorf("%d of 7 asks are answered", len(l.done))
	}
}
