package lives

import "slices"

// exactEvents is the number of a key's events up to which its features are exact.
const exactEvents = 1024

// Excuses reports whether the manual has a reason for the marks of an inexact value. Any other value must be right.
func (m *Model) Excuses(d Definition, got Reading) bool {
	if len(m.Records) > exactEvents || d.Source == "line" && len(m.StoredLines()) > exactEvents {
		return got.Approximate || got.Incomplete
	}
	if d.Source == "line" && m.LackedLines {
		return got.Incomplete
	}
	keepsOneValue := d.Aggregate == "first" || d.Aggregate == "last" && d.Over == 0
	return got.Incomplete && (keepsOneValue && len(m.deletions) > 0 || d.OfDecisions() && m.Editing)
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

// TestedTooEarly reports a known fault of backtests. They order live payments by arrival and the others by event time,
// so one of the others misses the changed outcome of an earlier live payment that arrived after its own time.
func (m *Model) TestedTooEarly(a *App, p *Record, outcomes map[string]string) bool {
	return p.Route != Live && slices.ContainsFunc(m.Stored("pay"), func(r *Record) bool {
		return r.isLive(&choices{}) && r.sent >= p.At && outcomes[r.ID] != r.Outcome && a.Influences(r, p)
	})
}
