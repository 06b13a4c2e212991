package lives

import (
	"slices"
	"time"
)

// lookAhead is how far past its own time a live decision counts events in a feature that no rule reads.
const lookAhead = 5 * time.Minute

func (r Route) ahead() time.Duration {
	if r == Imported {
		return 0
	}
	return lookAhead
}

// Read returns a feature of a key, with windows that end at a time.
func (m *Model) Read(d Definition, key int, at time.Duration) Allowed { return m.serve(d, key, at, 0) }

// Decision returns a column of the decision on a payment that arrives now.
func (m *Model) Decision(column Column, p Event, route Route) Allowed {
	return m.serve(column.Definition, p.Keys[column.KeyField], p.At, route.ahead())
}

func (m *Model) serve(d Definition, key int, at, ahead time.Duration) Allowed {
	return either(func(c *choices) any {
		return m.value(d, key, view{choices: c, at: at, ahead: ahead, asOf: never, forgets: true,
			sees:        func(*Record) bool { return true },
			keepsErased: func(d Definition, erased Tick) bool { return m.countedBefore(d, erased, c) }})
	})
}

// countedBefore reports whether a feature was filled before an erasure, and so still counts what that has removed.
func (m *Model) countedBefore(d Definition, erased Tick, c *choices) bool {
	filled := m.backfills[d.state()]
	switch {
	case erased < filled.from:
		return false
	case erased > filled.until:
		return true
	}
	return c.choose("filled before the erasure", erased)
}

// Row returns a column of a payment's row in the training set.
func (m *Model) Row(column Column, p *Record) Allowed {
	return either(func(c *choices) any {
		saw, journaled := p.Saw[column]
		if m.keyErasedSince(column, p) && (!journaled || c.choose("an erasure hides the journaled value", 0)) {
			return nil
		}
		if journaled && !m.hasRetractions() && (p.isLive(c) || !m.hasImports() && !saw.Incomplete) {
			return m.journaled(column, p, c)
		}
		v := rowView(p, journaled, c)
		if !v.computed && m.journaled(column, p, c) != saw.Value {
			return nil
		}
		return m.value(column.Definition, p.Keys[column.KeyField], v)
	})
}

// rowView returns what a stored payment sees. A journaled value stands if nothing has made it wrong, so the view of the
// decision is also allowed, with the corrections that the manual promises.
func rowView(p *Record, journaled bool, c *choices) view {
	// The decision's view comes first. The other has a choice for each event of a batch, so its search may never end.
	stands := journaled && !c.choose("the value is computed again", 0)
	v := view{choices: c, at: p.At, asOf: p.Arrived, computed: !stands}
	v.keepsErased = func(_ Definition, erased Tick) bool {
		return stands && (erased > p.Arrived || c.choose("the decision counted erased events", erased))
	}
	precedes := func(r *Record) bool {
		if r.At != p.At {
			return r.At < p.At
		}
		return r.Arrived < p.Arrived && (r.Pay == "" || !c.choose("the news has waited for its payment", r.Arrived))
	}
	if !stands && !p.isLive(c) {
		v.sees = precedes
		return v
	}
	v.ahead = p.Route.ahead()
	v.sees = func(r *Record) bool {
		sameRequest := p.Route == Batch && r.sent == p.sent && r.Arrived < p.Arrived
		if sameRequest && !stands && c.choose("they share a commit", r.Arrived) {
			return false
		}
		return r.Arrived < p.Arrived || p.Route == Imported && r.Route == Imported && precedes(r)
	}
	return v
}

// isLive reports whether a row sees what arrived before it, instead of what precedes it in event time.
func (r *Record) isLive(c *choices) bool {
	if r.Route != Batch {
		return r.Route == Live
	}
	spare := r.At + lookAhead - r.sent
	return spare > time.Minute || spare > 0 && c.choose("the batch was stored in time", r.Arrived)
}

func (m *Model) keyErasedSince(column Column, p *Record) bool {
	return slices.ContainsFunc(m.deletions, func(d deletion) bool {
		return !d.expired && d.entity == column.Entity && d.key == p.Keys[column.KeyField] && d.at > p.Arrived
	})
}

// hasRetractions reports whether a decision "may have counted" a retracted event. The node allows for skewed clocks,
// and a life takes only seconds, so that holds for every decision.
func (m *Model) hasRetractions() bool {
	return slices.ContainsFunc(m.Records, func(r *Record) bool { return r.Retracted != 0 })
}

// hasImports reports whether history may have come out of order, so that rows which are not live are computed again.
func (m *Model) hasImports() bool {
	return slices.ContainsFunc(m.Records, func(r *Record) bool { return r.Route == Imported })
}

// Decide returns the outcome of a payment, given its card's Spent, which is nil for a guest.
func (m *Model) Decide(a *App, p Event, spent any) string {
	return a.decide(p, m.Blocked[p.Town], spent)
}

// DecideAgain is [Model.Decide] for a stored payment, with the block list of its time.
func (a *App) DecideAgain(p *Record, spent any) string { return a.decide(p.Event, p.blocked, spent) }

func (a *App) decide(p Event, blocked bool, spent any) string {
	sum, known := spent.(float64)
	if blocked || p.Cents > a.Limit || a.Budget > 0 && known && int(sum)+p.Cents > a.Budget {
		return "decline"
	}
	return "approve"
}

// Backtest returns the outcome that a version gives a stored payment, if it gives the others these outcomes.
func (m *Model) Backtest(a *App, p *Record, outcomes map[string]string) Allowed {
	return either(func(c *choices) any {
		if m.keyErasedSince(a.Column(a.Spent()), p) && c.choose("an erasure hides the journaled value", 0) {
			return a.DecideAgain(p, nil)
		}
		v := rowView(p, true, c)
		v.outcomes = outcomes
		return a.DecideAgain(p, m.value(a.Define(a.Spent()), p.Keys["card"], v))
	})
}

// Influences reports whether the outcome of one payment can change the decision on another.
func (a *App) Influences(earlier, p *Record) bool {
	spent := a.Define(a.Spent())
	inWindow := earlier.At > p.At-spent.Over && earlier.At <= p.At+a.aheadOf(spent.Feature)
	return a.Budget > 0 && earlier != p && inWindow && spent.selects(earlier, p.Keys["card"])
}
