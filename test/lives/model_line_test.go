package lives

import "slices"

// Units returns the units of each item of a payment. It has up to three, of which two may be equal.
func (e Event) Units() []int { return []int{e.Cents % 7, e.Cents % 5, e.Cents % 7}[:e.Cents%4] }

func (e Event) items() (items []map[string]int) {
	for _, units := range e.Units() {
		items = append(items, map[string]int{"qty": units})
	}
	return items
}

// HasLines reports whether the file makes a line of each item.
func (a *App) HasLines() bool { return a.KeepsLines || a.uses("line") }

func lineSamples(r *Record) (samples []sample) {
	for _, units := range r.Units() {
		samples = append(samples, sample{r.At, float64(units)})
	}
	return samples
}

// StoredLines returns each stored payment once for each of its lines.
func (m *Model) StoredLines() (parents []*Record) {
	for _, p := range m.Stored("pay") {
		parents = append(parents, slices.Repeat([]*Record{p}, len(p.Units()))...)
	}
	return parents
}
