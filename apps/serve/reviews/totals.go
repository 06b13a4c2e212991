package reviews

import (
	"maps"
	"slices"

	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// maxTotals bounds a response if a currency field holds arbitrary text. Further cases count as having no amount.
const maxTotals = 1024

// totals keeps amounts apart whose units may differ.
type totals map[string]*reviewv1.Total

func (all totals) add(c *reviewv1.Case) {
	t := &reviewv1.Total{Source: c.Source, AmountField: c.AmountField, Currency: c.Currency, Cases: 1, Amount: c.Amount}
	if c.Amount == nil {
		t.WithoutAmount = 1
	}
	if c.Points != nil {
		t.Points = new(int64(*c.Points))
	}
	all.merge(t)
}

func (all totals) merge(part *reviewv1.Total) {
	key := part.Source + " " + part.AmountField + " " + part.Currency
	if all[key] == nil && len(all) >= maxTotals {
		part = &reviewv1.Total{Source: part.Source, Cases: part.Cases, WithoutAmount: part.Cases, Points: part.Points}
		key = part.Source + "  "
	}
	t := all[key]
	if t == nil {
		all[key] = part
		return
	}
	t.Cases += part.Cases
	t.WithoutAmount += part.WithoutAmount
	if part.Amount != nil {
		t.Amount = new(t.GetAmount() + *part.Amount)
	}
	if part.Points != nil {
		t.Points = new(t.GetPoints() + *part.Points)
	}
}

func (all totals) list() (sorted []*reviewv1.Total) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, all[key])
	}
	return sorted
}
