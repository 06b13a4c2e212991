package lives

import (
	"maps"
	"slices"
)

// backfill is the period in which a feature was filled from the stored events.
type backfill struct{ from, until Tick }

// Apply starts the backfill of a version's new features. A removed feature may keep its state if a further version
// restores it before the activation.
func (m *Model) Apply(a *App) {
	m.Editing = true
	m.rebuilding = 0 // an edit cancels it, unless it has ended
	if m.newest != nil && !m.newest.uses("taxed") {
		m.supply()
	}
	a.deviceFirst = a.DeviceOwns || m.newest != nil && m.newest.deviceFirst
	m.newest = a
	m.LackedLines = m.LackedLines || !a.HasLines()
	for _, d := range a.states() {
		if m.backfills[d] == nil {
			m.backfills[d] = &backfill{from: m.tick(), until: never}
		}
	}
	for d, b := range m.backfills {
		if !a.defines(d) {
			b.until = never
		}
	}
}

// Rebuild starts a backfill of all features. Their old values may serve until the activation.
func (m *Model) Rebuild() {
	m.Editing = true
	m.rebuilding = m.tick()
	m.supply()
	for _, b := range m.backfills {
		b.until = never
	}
}

// Activate ends all backfills.
func (m *Model) Activate() {
	maps.DeleteFunc(m.backfills, func(d Definition, _ *backfill) bool { return !m.newest.defines(d) })
	now := m.tick()
	for _, b := range m.backfills {
		b.from = max(b.from, m.rebuilding)
		b.until = min(b.until, now)
	}
	for _, r := range m.Records {
		switch {
		case !m.newest.uses("taxed"): // a supplied value is lost with its last feature
			r.supplied = nil
		case m.rebuilding != 0:
			r.supplied = []int{m.Tax}
		}
	}
	m.Editing = false
	m.rebuilding = 0
}

func (a *App) defines(d Definition) bool { return slices.Contains(a.states(), d) }

func (m *Model) supply() {
	for _, r := range m.Records {
		if !slices.Contains(r.supplied, m.Tax) {
			r.supplied = append(r.supplied, m.Tax)
		}
	}
}

// taxFactor returns the list's value that a payment's decision saw, or else the one that a backfill has supplied.
func (r *Record) taxFactor(c *choices) int {
	if r.App.uses("taxed") || slices.Equal(r.supplied, []int{r.tax}) {
		return r.tax
	}
	if r.duringEdit && c.choose("the decision journaled a pending value", r.Arrived) {
		return r.tax
	}
	last := len(r.supplied) - 1
	for _, tax := range r.supplied[:last] {
		if c.choose("a supplied value outlasts a pending version", Tick(tax)) {
			return tax
		}
	}
	return r.supplied[last]
}
