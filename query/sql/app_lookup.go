package sql

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/pace"
)

// locateTimeout is how long a read waits to learn where its rows are, before it scans for them.
const locateTimeout = 10 * time.Second

// storedEvents narrows the reads of a table whose rows come from the records of one type of event.
type storedEvents struct {
	App
	event *appplan.Event
	// decisions is set if the table has the records that decided, which may be later than those of their events.
	decisions bool
	// firstField is the slot of the event's first field.
	firstField int
}

// markFields sets what the columns of the event's fields need from a scan, and how they can narrow it.
func (s storedEvents) markFields(columns []column) {
	owner := s.FirstOwner(s.event)
	for i, f := range s.event.Fields {
		c := &columns[i]
		c.fields = []int32{wire.EventJSON}
		switch {
		case f.Name == s.event.EventSpec.Time:
			c.dimension = byTimeField
		case c.declared != typeText && c.declared != typeInteger:
		case f.Name == s.event.Id, owner != nil && slices.Contains(owner.KeyFields, i):
			c.dimension = byField
		default:
			c.dimension = byValue
		}
	}
}

// lookups is what one run has learnt about a table. Its answers do not change, so all values of an IN are read alike.
type lookups struct {
	locate.Invariants
	// locator is nil after a failure. The scan reports the cause if it persists.
	locator *locate.Locator
	ids     map[string]location
}

// location is a part of an owner's history. It is unknown if it has no owner.
type location struct {
	owner string
	time  scan.Interval
}

func (s storedEvents) narrow(r *read) {
	r.Fields = append(r.Fields, wire.EventType, wire.EventMark)
	r.ValueFields, r.Columns = []int32{wire.RoutingApplied}, s.columns(r)
	if _, ok := r.s.run.Overlays[r.table]; ok { // its rows may no longer be in the cluster
		return
	}
	times := r.routedTime
	if r.timeField != (scan.Interval{}) && s.lookups(r).Time {
		times = intersect(times, r.timeField)
	}
	r.AppEvents = []scan.AppEvents{{App: s.name(), Type: s.event.Name, EventTime: times}}
	at := s.locate(r)
	if at.owner != "" && grains.CheckKey(at.owner) == nil {
		r.Keys = scan.Key(at.owner)
		r.Time = intersect(r.Time, at.time)
	}
}

func intersect(a, b scan.Interval) scan.Interval {
	if a.To == 0 || b.To != 0 && b.To < a.To {
		a.To = b.To
	}
	return scan.Interval{From: max(a.From, b.From), To: a.To}
}

func (s storedEvents) lookups(r *read) *lookups {
	run := r.s.run
	if l := run.lookups[r.table]; l != nil {
		return l
	}
	ctx, cancel := context.WithTimeout(run.ctx, locateTimeout)
	defer cancel()
	defer pace.Resume(run.ctx)
	l := &lookups{ids: map[string]location{}}
	run.lookups[r.table] = l
	locator, err := s.Services.Locate.NewLocator(ctx, s.App.App, s.event)
	if err == nil {
		l.locator, l.Invariants = locator, locator.Invariants
	}
	return l
}

// locate prefers a key to an id, which needs all shards and waits for their sends.
func (s storedEvents) locate(r *read) location {
	var id, owner string
	fields := make(appplan.Row, len(s.event.Fields))
	for _, e := range r.equalities {
		text := string(e.bytes)
		if e.class == sqlite3.INTEGER {
			text = strconv.FormatInt(e.integer, 10)
		}
		switch c := &r.table.columns[e.column]; c.dimension {
		case byCase:
			id = text
		case byOwner:
			owner = s.name() + "/" + text
		default:
			fields[c.slot-s.firstField] = text
		}
	}
	if own := s.event.ID(fields); id == "" && own != "" && s.lookups(r).ID && (s.decisions || s.lookups(r).Cases) {
		id = own
	}
	if t := s.FirstOwner(s.event); t != nil && t.GrainKey(fields) != "" && s.lookups(r).Owner {
		owner = t.GrainKey(fields)
	}
	if owner != "" {
		return location{owner: owner}
	}
	return s.locateID(r, id)
}

func (s storedEvents) locateID(r *read, id string) location {
	if id == "" {
		return location{}
	}
	l := s.lookups(r)
	if at, ok := l.ids[id]; ok || l.locator == nil {
		return at
	}
	ctx, cancel := context.WithTimeout(r.s.run.ctx, locateTimeout)
	defer cancel()
	defer pace.Resume(r.s.run.ctx)
	var at location
	open, err := l.locator.Find(ctx, id)
	if err != nil {
		l.locator = nil
	} else if open != nil {
		at = location{open.Owner, scan.Interval{From: open.Arrived, To: open.Arrived + 1}}
		if s.decisions && !eval.Indexed(open) && !s.decidedAt(ctx, at, id) {
			at.time.To = 0 // a Recheck has the decision
		}
	}
	l.ids[id] = at
	return at
}

// decidedAt reports whether the decision with an id is known to be at a location.
func (s storedEvents) decidedAt(ctx context.Context, at location, id string) bool {
	request := eventlog.Request(s.name(), app.EventType)
	request.Keys, request.Time = scan.Key(at.owner), at.time
	for rows, err := range s.Scanner.Scan(ctx, request) {
		if err != nil {
			return false
		}
		for _, row := range rows {
			if string(wire.CaseID(row.Value)) == id && isDecision(&row, s.event) {
				return true
			}
		}
	}
	return false
}
