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
	key := c.Source + " " + c.AmountField + " " + c.Currency
	if all[key] == nil && len(all) >= maxTotals {
		c = &reviewv1.Case{Source: c.Source, Points: c.Points}
		key = c.Source + "  "
	}
	if all[key] == nil {
		all[key] = &reviewv1.Total{Source: c.Source, AmountField: c.AmountField, Currency: c.Currency}
	}
	t := all[key]
	t.Cases++
	if c.Amount == nil {
		t.WithoutAmount++
	} else {
		t.Amount = new(t.GetAmount() + *c.Amount)
	}
	if c.Points != nil {
		t.Points = new(t.GetPoints() + int64(*c.Points))
	}
}

func (all totals) list() (sorted []*reviewv1.Total) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, all[key])
	}
	return sorted
}
