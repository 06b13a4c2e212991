package lives

import (
	"slices"
	"time"
)

// exactEvents is the number of a key's events up to which its features are exact.
const exactEvents = 1024

// Excuses reports whether the manual has a reason for the marks of an inexact value. Any other value must be right.
func (m *Model) Excuses(d Definition, key int, got Reading) bool {
	if !got.Approximate && !got.Incomplete {
		return false
	}
	if d.mayReach(key, m.Records) > exactEvents || d.Source == "line" && d.mayReach(key, m.StoredLines()) > exactEvents {
		return true
	}
	if d.Source == "line" && m.LackedLines {
		return got.Incomplete
	}
	keepsOneValue := d.Aggregate == "first" || d.Aggregate == "last" && d.Over == 0
	return got.Incomplete && (keepsOneValue && len(m.deletions) > 0 || d.OfDecisions() && m.Editing)
}

// mayReach counts the records that name a key, and all news.
func (d Definition) mayReach(key int, records []*Record) (n int) {
	for _, r := range records {
		if r.Pay != "" || r.Keys[d.Entity] == key || d.roles && r.Keys["recipient"] == key {
			n++
		}
	}
	return n
}

// TooLate reports whether a payment follows events that may make a column of its decision incomplete: any later one if
// it is history or may meet an activation, or else a later label of the key.
func (m *Model) TooLate(column Column, p Event, route Route) bool {
	isLater := func(r *Record) bool { return r.At > p.At }
	if route == Imported || m.Editing {
		return slices.ContainsFunc(m.Records, isLater)
	}
	return column.label.name != "" && slices.ContainsFunc(m.Records, func(r *Record) bool {
		news := m.newsOf(column.label, r, func(*Record) bool { return true })
		if column.netOf.name != "" {
			news = append(news, m.newsOf(column.netOf, r, func(*Record) bool { return true })...)
		}
		return column.selects(r, p.Keys[column.KeyField]) && slices.ContainsFunc(news, isLater)
	})
}

// HasLateArrivals reports whether a live payment may have arrived after the time of a later one that is not live. Only
// then may a backtest warn of the fault in [Model.TestedTooEarly].
func (m *Model) HasLateArrivals() bool {
	payments := m.Stored("pay")
	return slices.ContainsFunc(payments, func(p *Record) bool {
		return p.Route != Live && slices.ContainsFunc(payments, func(r *Record) bool {
			return r.Route != Imported && r != p && r.At <= p.At && r.sent+time.Minute >= p.At
		})
	})
}

// TestedTooEarly reports a known fault of backtests. They order live payments by arrival and the others by event time,
// so one of the others misses the changed outcome of an earlier live payment that arrived after its own time.
func (m *Model) TestedTooEarly(a *App, p *Record, outcomes map[string]string) bool {
	return p.Route != Live && slices.ContainsFunc(m.Stored("pay"), func(r *Record) bool {
		return r.isLive(&choices{}) && r.sent >= p.At && outcomes[r.ID] != r.Outcome && a.Influences(r, p)
	})
}
