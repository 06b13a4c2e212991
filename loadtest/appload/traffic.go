package appload

import (
	"fmt"
	"slices"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Traffic is the work that a run gave an app.
type Traffic struct {
	// Events counts those that were sent by type, without duplicates.
	Events map[string]uint64 `json:"events"`
	// Catalogue is the number of records that were sent before the run.
	Catalogue uint64 `json:"catalogue,omitempty"`
	// Decisions includes the ranked lists. The next three count some of them.
	Decisions uint64 `json:"decisions"`
	// Degraded ones could not read an input, Incomplete ones had an incomplete value, and Untrained ones lacked a score.
	Degraded   uint64 `json:"degraded"`
	Incomplete uint64 `json:"incomplete"`
	Untrained  uint64 `json:"untrained"`
	// Unavailable counts the inputs that could not be read.
	Unavailable map[string]uint64 `json:"unavailable,omitempty"`
	Lists       uint64            `json:"lists,omitempty"`
	EmptyLists  uint64            `json:"empty_lists,omitempty"`
	// References counts the labels and aliases, and Unmatched those that name no event of the run.
	References uint64 `json:"references"`
	Unmatched  uint64 `json:"unmatched"`
	// LeftOut describes the work that real traffic causes and the run did not.
	LeftOut []string `json:"left_out,omitempty"`
}

func newTraffic() Traffic {
	return Traffic{Events: map[string]uint64{}, Unavailable: map[string]uint64{}}
}

func (t *Traffic) addDecision(unavailable []string, incomplete, untrained bool) {
	t.Decisions++
	for _, input := range unavailable {
		t.Unavailable[input]++
	}
	if len(unavailable) > 0 {
		t.Degraded++
	}
	if incomplete {
		t.Incomplete++
	}
	if untrained {
		t.Untrained++
	}
}

func (t *Traffic) addList(r *appv1.Ranking) {
	t.addDecision(r.Unavailable, false, r.Fallback)
	t.Lists++
	if len(r.Items) == 0 {
		t.EmptyLists++
	}
}

// acknowledge records the success of the event with an index in a response, and counts its decision once.
func (f *Feed) acknowledge(e *Event, response *appv1.SendEventsResponse, index int) {
	first := e.stamp(&e.acknowledged, time.Now().UnixMicro())
	if !first || index >= len(response.GetDecisions()) || response.Decisions[index].Outcome == "" {
		return
	}
	d := response.Decisions[index]
	untrained := slices.ContainsFunc(d.Scores, func(s *appv1.Score) bool { return s.Value == nil })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.traffic.addDecision(d.Unavailable, len(d.Row.GetIncomplete()) > 0, untrained)
	if e.kind.id < 0 {
		e.kind.names.add(name{id: d.Id})
	}
}

// TakeTraffic returns the traffic since the last call. Call it after a run.
func (f *Feed) TakeTraffic() *Traffic {
	t := f.traffic
	f.traffic = newTraffic()
	t.Catalogue = f.catalogued
	f.describeEvents(&t)
	f.describeApp(&t)
	return &t
}

func (t *Traffic) leaveOut(format string, args ...any) {
	t.LeftOut = append(t.LeftOut, fmt.Sprintf(format, args...))
}

// describeEvents says where the run's events fell short.
func (f *Feed) describeEvents(t *Traffic) {
	for _, kind := range f.types {
		isLarge := func(f *field) bool { return f.key && f.cardinality > maxCatalogue }
		isClick := func(r *reference) bool { return r.item >= 0 }
		switch {
		case kind.Replaces && f.replay == nil && slices.ContainsFunc(kind.fields, isLarge):
			t.leaveOut("event %s: only %d keys got a record before the run", kind.Name, maxCatalogue)
		case t.Events[kind.Name] == 0 && !kind.Implicit:
			t.leaveOut("event %s: none was sent during the run", kind.Name)
		case f.replay != nil && t.Events[kind.Name] > 0 && slices.ContainsFunc(kind.references, isClick):
			t.leaveOut("event %s: it names the items of the file, which the new lists may lack", kind.Name)
		}
	}
	if t.Unmatched > t.References/10 {
		t.leaveOut("labels: %d of %d named no event of the run", t.Unmatched, t.References)
	}
	if t.EmptyLists > t.Lists/2 {
		t.leaveOut("rankings: %d of %d lists were empty", t.EmptyLists, t.Lists)
	}
	if t.Untrained > t.Decisions/10 {
		t.leaveOut("scoring: a model was untrained in %d of %d decisions, so the figures leave out its cost; "+
			"see what it waits for with: granary app show %s", t.Untrained, t.Decisions, f.spec.App)
	}
	if f.replay != nil && f.replay.passes(t) > 1 {
		t.leaveOut("new keys: the run went through the files %d times, so their keys are busier than real ones",
			f.replay.passes(t))
	}
}

// describeApp names the parts of the app that events alone do not reach within the run.
func (f *Feed) describeApp(t *Traffic) {
	length := time.Since(f.started).Microseconds()
	for _, e := range f.spec.Events {
		if e.Timer.GetWaitMicros() > length {
			t.leaveOut("timer %s: it waits longer than the run", e.Name)
		}
	}
	for _, label := range f.spec.Labels {
		if label.OtherwiseFalse && (label.AfterMicros == 0 || label.AfterMicros > length) {
			t.leaveOut("label %s: events without it mature only after the run", label.Name)
		}
	}
	for _, source := range f.spec.Sources {
		t.leaveOut("source %s: its events are sent directly, without signatures and routing", source.Name)
	}
	for _, list := range f.spec.Lists {
		t.leaveOut("list %s: the run adds no entries", list.Name)
	}
	for _, actor := range f.spec.Actors {
		if len(actor.Methods) > 0 {
			t.leaveOut("actor %s: its methods are not called; use granary load run actors", actor.Name)
		}
	}
}
