package lives

import (
	"math"
	"slices"
	"time"
)

// Tick orders all that happens to an app, from 1.
type Tick int

const never Tick = math.MaxInt

// Route is how an event was sent.
type Route string

// The routes.
const (
	Live     Route = "live"
	Batch    Route = "batch"
	Imported Route = "import"
)

// Record is a stored event.
type Record struct {
	Event
	Route Route
	// App is the version that stored it.
	App *App
	// Retracted and Erased are 0 until that happens.
	Arrived, Retracted, Erased Tick
	// Undone is set if the retraction has freed the id.
	Undone bool
	Decision

	// sent is the node's time just before the arrival.
	sent time.Duration
	// tax is the list's value at the arrival, and supplied has those that a backfill may have given it.
	tax      int
	supplied []int
	// blocked is set if the block list had its town at its time. No entry is as old as imported history.
	blocked bool
	// duringEdit is set if a version may have been pending.
	duringEdit bool
	// erasedNews were erased with the alias that the event claims.
	erasedNews []*Record
	// lost has the time at which an erasure removed each member.
	lost map[string]Tick
}

// Decision is the answer to a payment, which the driver has compared with the model.
type Decision struct {
	Outcome string
	Saw     map[Column]Reading
}

// Reading is a value that the product has returned.
type Reading struct {
	Value                   any
	Approximate, Incomplete bool
}

func (r *Record) stopped() bool { return r.App.Stops && r.Route != Imported && r.Outcome == "decline" }

// Misfiled reports whether an event is stored under a wrong payment's id, so that an erasure does not find it.
func (r *Record) Misfiled() bool { return r.Type == "dispute" && r.App.WrongPath }

// deletion is the end of a key, by an erasure or by its ttl.
type deletion struct {
	entity  string
	key     int
	at      Tick
	expired bool
}

// Model keeps everything that has happened, and answers each question by brute force.
type Model struct {
	// Records is in order of arrival.
	Records []*Record
	// Tax is the factor in every row of the list.
	Tax int
	// Clock is the node's time.
	Clock time.Duration
	// Blocked is a set of towns.
	Blocked map[string]bool
	// Editing is set from Apply until Activate.
	Editing bool
	// LackedLines is set once a version has made no lines.
	LackedLines bool

	now       Tick
	news      map[string][]*Record // by payment
	claims    []*Record
	deletions []deletion
	backfills map[Definition]*backfill
	newest    *App
	// counterDeleted has the last deletion of each counter.
	counterDeleted map[string]Tick
	// rebuilding is the start of the running rebuild, or 0.
	rebuilding Tick
}

// New returns the model of an app without events.
func New() *Model {
	return &Model{Tax: 1, Blocked: map[string]bool{}, news: map[string][]*Record{},
		backfills: map[Definition]*backfill{}, counterDeleted: map[string]Tick{}}
}

func (m *Model) tick() Tick {
	m.now++
	return m.now
}

// Store adds an event.
func (m *Model) Store(a *App, e Event, route Route, d Decision) *Record {
	r := &Record{Event: e, Route: route, App: a, Arrived: m.tick(), Decision: d, sent: m.Clock, tax: m.Tax,
		duringEdit: m.Editing, blocked: route != Imported && m.Blocked[e.Town], lost: map[string]Tick{}}
	if m.Editing {
		r.supplied = []int{m.Tax}
	}
	m.Records = append(m.Records, r)
	if e.Alias != "" {
		m.claims = append(m.claims, r)
	}
	if e.Pay != "" {
		m.news[e.Pay] = append(m.news[e.Pay], r)
	}
	return r
}

// Retract takes an event back.
func (m *Model) Retract(r *Record) {
	if r.Retracted == 0 {
		r.Retracted = m.tick()
	}
}

// Expire deletes an idle key, which owns no events.
func (m *Model) Expire(entity string, key int) {
	m.deletions = append(m.deletions, deletion{entity: entity, key: key, at: m.tick(), expired: true})
}

// Select returns the records that meet a condition.
func (m *Model) Select(wanted func(*Record) bool) []*Record {
	return slices.DeleteFunc(slices.Clone(m.Records), func(r *Record) bool { return !wanted(r) })
}

// Stored returns the events of a type that are neither retracted nor erased.
func (m *Model) Stored(eventType string) []*Record {
	return m.Select(func(r *Record) bool { return r.Type == eventType && r.Retracted == 0 && r.Erased == 0 })
}

// Latest returns the latest event time.
func (m *Model) Latest() (at time.Duration) {
	for _, r := range m.Records {
		at = max(at, r.At)
	}
	return at
}
