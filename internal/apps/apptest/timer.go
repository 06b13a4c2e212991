package apptest

import (
	"slices"
	"sort"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/timer"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

type timers struct {
	byKey map[string]*pb.Timers
	// started is ordered by due time, and includes the cancelled ones.
	started []start
	// fired has the last event of each timer that no step has checked yet.
	fired map[string]response
}

type start struct {
	*pb.TimerSignal
	parent *record
}

func newTimers() timers { return timers{byKey: map[string]*pb.Timers{}, fired: map[string]response{}} }

func (m *memory) signalTimers(r *record, stored *plan.Stored) {
	t := &m.timers
	for _, signal := range stored.TimerSignals(r.owner, 0, 0) {
		if t.byKey[signal.Key] == nil {
			t.byKey[signal.Key] = &pb.Timers{}
		}
		timer.Apply(t.byKey[signal.Key], signal)
		if signal.Input.Record != nil {
			i := sort.Search(len(t.started), func(i int) bool { return timer.Due(t.started[i].Input) > timer.Due(signal.Input) })
			t.started = slices.Insert(t.started, i, start{signal, r})
		}
	}
}

// advanceToEvent leaves the timers of that very time, which the event may still cancel.
func (m *memory) advanceToEvent(at time.Time) {
	m.advance(at.UnixMicro() - 1)
	m.Now = at.UnixMicro()
}

// advance sets the clock, and fires the timers on the way.
func (m *memory) advance(to int64) {
	t := &m.timers
	for len(t.started) > 0 && timer.Due(t.started[0].Input) <= to {
		next := t.started[0]
		t.started = t.started[1:]
		m.Now = timer.Due(next.Input)
		if t.isPending(next) && !m.ExpiredSince(next.parent.owner, next.parent.arrived) {
			m.fire(next)
		}
	}
	m.Now = to
}

func (t *timers) isPending(s start) bool {
	for name, in := range timer.Pending(t.byKey[s.Key]) {
		if name == s.Name && in.Id == s.Input.Id {
			return true
		}
	}
	return false
}

func (m *memory) fire(s start) {
	timer.Apply(m.timers.byKey[s.Key], &pb.TimerSignal{Name: s.Name, Fired: s.Input.Id})
	parent := m.app.Read(s.parent.event, s.parent.arrived)
	json, _ := parent.TimerEvent(s.Name, s.Input.Deadline)
	r := &record{event: &pb.Event{Type: s.Name, Json: json, Time: s.Input.Deadline}, owner: s.parent.owner, arrived: m.Now}
	m.add(r, func(_ *pb.Event, stored *plan.Stored) response { return m.decide(stored, nil) })
	r.count = m.timers.fired[s.Name].count + 1
	m.timers.fired[s.Name] = r.response
}

func (m *memory) takeFired(name string) response {
	r := m.timers.fired[name]
	delete(m.timers.fired, name)
	return r
}
