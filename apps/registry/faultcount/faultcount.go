// Package faultcount counts the refused events, missing fields and failed rules of an app on the node that receives
// its events. Its reports also carry the names of dropped members.
//
// Invariant: counting an event allocates nothing, and the names that are counted come from the app's file.
package faultcount

import (
	"maps"
	"slices"
	"sync"

	"github.com/granary-dev/granary/grains/app/dropped"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// App has the counts of one app since their last report. Its zero value is ready, and it is safe for concurrent use.
type App struct {
	mu     sync.Mutex
	events map[string]*Event
}

// Event counts one type of event. A nil Event counts nothing.
type Event struct {
	// mu is that of the app.
	mu       *sync.Mutex
	declared *plan.Event
	decider  *plan.Decider
	// rules has an element for each of the decider's.
	rules  []rule
	counts *counts
	// dropped outlives every new copy of the app.
	dropped *dropped.Names
}

type rule struct {
	name string
	// needs has a bit for each model without whose score the rule fails.
	needs uint64
}

// counts outlive an [Event] that a new copy of the app replaces, unless its fields or rules have changed.
type counts struct {
	accepted, refused int64
	// missing and refusedFor have an element for each field, and evaluated and failed for each rule.
	missing, refusedFor, evaluated, failed []int64
}

// Event returns the counter for events that are checked as declared, and decided by a decider, which may be nil.
func (a *App) Event(declared *plan.Event, decider *plan.Decider) *Event {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := a.events[declared.Name]
	if last != nil && last.declared == declared && last.decider == decider {
		return last
	}
	e := &Event{mu: &a.mu, declared: declared, decider: decider, rules: rulesOf(decider), dropped: &dropped.Names{}}
	if last != nil {
		e.dropped = last.dropped
	}
	if last != nil && slices.Equal(last.rules, e.rules) &&
		slices.Equal(spec.Names(last.declared.Fields), spec.Names(declared.Fields)) {
		e.counts = last.counts
	} else {
		e.counts = new(e.noCounts())
	}
	if a.events == nil {
		a.events = map[string]*Event{}
	}
	a.events[declared.Name] = e
	return e
}

func rulesOf(decider *plan.Decider) (rules []rule) {
	if decider == nil {
		return nil
	}
	for i, declared := range decider.Rules {
		r := rule{name: declared.Name}
		for _, model := range decider.NeededModels(i) {
			r.needs |= 1 << model
		}
		rules = append(rules, r)
	}
	return rules
}

func (e *Event) noCounts() counts {
	fields, rules := len(e.declared.Fields), len(e.rules)
	return counts{missing: make([]int64, fields), refusedFor: make([]int64, fields),
		evaluated: make([]int64, rules), failed: make([]int64, rules)}
}

// Dropped returns the collector of the names of dropped members.
func (e *Event) Dropped() *dropped.Names {
	if e == nil {
		return nil
	}
	return e.dropped
}

// Dropped returns the names that recent events have had, by type of event.
func (a *App) Dropped() map[string][]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	found := map[string][]string{}
	for name, e := range a.events {
		found[name] = e.dropped.Found()
	}
	return found
}

// Checked counts a result of [plan.Event.Check].
func (e *Event) Checked(row plan.Row, fault *plan.FieldError) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.counts
	if fault != nil {
		c.refused++
		field := spec.Index(e.declared.Fields, fault.Field)
		if field >= 0 {
			c.refusedFor[field]++
		}
		return
	}
	c.accepted++
	for field := range c.missing {
		if row[field] == nil && !e.declared.Delists(row) {
			c.missing[field]++
		}
	}
}

// Decided counts the decision in an owner's reply, if it has one of this version. A rule that waits for a model's
// first training is left out.
func (e *Event) Decided(reply []byte, version uint32) {
	if e == nil || len(e.rules) == 0 {
		return
	}
	d := decisionIn(reply)
	if d.version() != version {
		return
	}
	unscored := d.unscored()
	failed, rest := nextField(d, decisionFailed)
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, r := range e.rules {
		hasFailed := string(failed) == r.name // both lists are in the order of the file
		if hasFailed {
			failed, rest = nextField(rest, decisionFailed)
		}
		if r.needs&unscored != 0 {
			continue
		}
		e.counts.evaluated[i]++
		if hasFailed {
			e.counts.failed[i]++
		}
	}
}

// Take returns a report for each type of event that has new counts or names, and resets them.
func (a *App) Take() (reports []*pb.FaultReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.events)) {
		e := a.events[name]
		report := e.report()
		report.Dropped = e.dropped.Take()
		if report.Dropped != nil || slices.ContainsFunc(report.Counts, func(c *pb.FaultCount) bool { return c.Total > 0 }) {
			reports = append(reports, report)
			*e.counts = e.noCounts()
		}
	}
	return reports
}

func (e *Event) report() *pb.FaultReport {
	c := e.counts
	refused := &pb.FaultCount{Fault: appv1.Fault_FAULT_REFUSED, Total: c.accepted + c.refused, Count: c.refused}
	report := &pb.FaultReport{Event: e.declared.Name, Counts: []*pb.FaultCount{refused}}
	most := c.refused // of those that no field has caused
	for _, n := range c.refusedFor {
		most -= n
	}
	for i, f := range e.declared.Fields {
		if c.refusedFor[i] > most {
			refused.Name, most = f.Name, c.refusedFor[i]
		}
		if !e.declared.Implicit && !e.declared.Clears(i) { // a label's optional members have defaults
			report.Counts = append(report.Counts,
				&pb.FaultCount{Fault: appv1.Fault_FAULT_MISSING_FIELD, Name: f.Name, Total: c.accepted, Count: c.missing[i]})
		}
	}
	for i, r := range e.rules {
		report.Counts = append(report.Counts,
			&pb.FaultCount{Fault: appv1.Fault_FAULT_FAILED_RULE, Name: r.name, Total: c.evaluated[i], Count: c.failed[i]})
	}
	return report
}
