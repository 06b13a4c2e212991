package faults

import (
	"fmt"
	"math/rand/v2"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// producer sends events in which one field may be missing.
type producer struct {
	state  pb.Faults
	random *rand.Rand
	now    int64
}

func newProducer() *producer { return &producer{random: rand.New(rand.NewPCG(1, 2)), now: day} }

func (p *producer) series() *pb.FaultSeries { return p.state.Events[0].Series[0] }

// send reports some events at each step of a duration, and returns for how long the share was raised.
func (p *producer) send(duration, step, events int64, share float64) (raised int64) {
	for range duration / step {
		c := &pb.FaultCount{Fault: appv1.Fault_FAULT_MISSING_FIELD, Name: "device", Total: events}
		for range events {
			if p.random.Float64() < share {
				c.Count++
			}
		}
		p.now += step
		Add(&p.state, &pb.FaultReport{Event: "login", Counts: []*pb.FaultCount{c}}, p.now)
		if Raised(p.series(), p.now) {
			raised += step
		}
	}
	return raised
}

func TestRiseIsSeenWithinMinutesAfterMonths(t *testing.T) {
	for _, c := range []struct{ usual, broken float64 }{{0, 1}, {0, 0.1}, {0.01, 0.25}, {0.5, 1}, {0.85, 1}} {
		p := newProducer()
		early := p.send(90*day, hour, 100, c.usual) + p.send(hour, minute, 100, c.usual)
		p.send(7*minute, minute, 100, c.broken)
		lasting := p.send(hour, minute, 100, c.broken)
		recent, usual := Share(Recent(p.series())), *Usual(p.series())
		if early != 0 || lasting != hour || recent < 0.8*c.broken || usual > c.usual+0.05 {
			t.Errorf("%+v: raised for %d and %d minutes, at %v against %v", c, early/minute, lasting/minute, recent, usual)
		}
		p.send(7*minute, minute, 100, c.usual)
		if p.send(hour, minute, 100, c.usual) != 0 {
			t.Errorf("%+v: still raised after the repair", c)
		}
	}
}

func TestSteadySharesAreNeverRaised(t *testing.T) {
	for _, share := range []float64{0, 0.01, 0.05, 0.3, 0.9, 1} {
		for _, events := range []int64{1, 30} {
			if newProducer().send(5*day, minute, events, share) != 0 {
				t.Errorf("a share of %v is raised at %d events per minute", share, events)
			}
		}
	}
}

func TestDailyMixAndFewFaultsAreNotRaised(t *testing.T) {
	p := newProducer()
	for range 7 {
		if p.send(16*hour, minute, 50, 0.2)+p.send(8*hour, minute, 20, 0.5) != 0 {
			t.Fatal("the nightly share is raised")
		}
	}
	p = newProducer()
	if p.send(30*day, hour, 1, 0)+p.send(10*hour, hour, 1, 1) != 0 {
		t.Error("10 events have raised the share")
	}
	if p.send(day, hour, 1, 1) == 0 {
		t.Error("a lasting fault is missed at one event per hour")
	}
}

func TestRaisedShareBecomesUsual(t *testing.T) {
	for age, want := range map[int64]int64{10 * minute: hour, 2 * day: 2 * day, 30 * day: 7 * day} {
		p := newProducer()
		p.send(age, 5*minute, 100, 0)
		raised := p.send(10*day, 5*minute, 100, 1)
		if raised < want || raised > want+10*minute || Raised(p.series(), p.now) {
			t.Errorf("after %d minutes: raised for %d, want %d", age/minute, raised/minute, want/minute)
		}
	}
}

func TestAlarmEndsWithTheTraffic(t *testing.T) {
	p := newProducer()
	p.send(1, 1, 100, 0)
	p.send(1, 1, 25, 1)
	if !Raised(p.series(), p.now) || Raised(p.series(), p.now+hour) {
		t.Errorf("got %v", p.series())
	}
}

func TestStateIsBounded(t *testing.T) {
	s := &pb.Faults{}
	for i := range int64(1000) {
		Add(s, &pb.FaultReport{Event: fmt.Sprint(i % 200), Counts: []*pb.FaultCount{
			{Fault: appv1.Fault_FAULT_FAILED_RULE, Name: fmt.Sprint(i), Total: 100}}}, i*minute)
		Add(s, &pb.FaultReport{Event: "steady", Counts: []*pb.FaultCount{
			{Fault: appv1.Fault_FAULT_REFUSED, Name: fmt.Sprint(i), Total: 100, Count: 1},
			{Fault: appv1.Fault_FAULT_FAILED_RULE, Name: fmt.Sprint(i), Total: 100}}}, i*minute)
	}
	series := s.Events[len(s.Events)-1].Series
	if len(s.Events) != maxEventTypes || len(series) != 2 || len(series[0].Recent) != maxSlots || series[0].Name != "999" {
		t.Errorf("got %d types of event, the last with %v", len(s.Events), series)
	}
}
