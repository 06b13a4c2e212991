package integration

import (
	"encoding/json"
	"fmt"
	"slices"
)

// The sizes of a product have consecutive numbers, and share a parent. Visitors browse within one style.
const sizesPerProduct, shopStyles, shopCategories = 3, 8, 6

func productOf(item int) int { return item / sizesPerProduct }
func styleOf(item int) int   { return productOf(item) % shopStyles }

func toJSON(v any) string {
	data, _ := json.Marshal(v) // plain values cannot fail
	return string(data)
}

// shopRow is a row of the catalogue. It leaves out the price of a sale that has ended.
type shopRow struct {
	Item       int      `json:"item"`
	Parent     int      `json:"parent"`
	Categories []string `json:"categories"`
	Stock      int      `json:"stock"`
	Sale       int      `json:"sale,omitempty"`
}

// shopRequest asks for a page of a category or, without one, of the whole catalogue.
type shopRequest struct {
	Visitor   int    `json:"visitor"`
	Category  string `json:"category,omitempty"`
	SalesOnly bool   `json:"sales_only"`
	Limit     int    `json:"limit"`
	PageToken string `json:"pageToken,omitempty"`
}

// shopModel finds by brute force what a list may and must have.
type shopModel struct {
	catalog map[int]*shopRow
	bought  map[int][]int // by visitor
}

// filter returns why an item must not follow some others, or "".
func (m *shopModel) filter(req shopRequest, earlier []int, item int) string {
	switch row := m.catalog[item]; {
	case row == nil:
		return "is not in the catalogue"
	case row.Stock == 0:
		return "is sold out"
	case req.Category != "" && !slices.Contains(row.Categories, req.Category):
		return "is in other categories"
	case req.SalesOnly && row.Sale == 0:
		return "is not on sale"
	case slices.Contains(m.bought[req.Visitor], item):
		return "was bought"
	case slices.ContainsFunc(earlier, func(other int) bool { return productOf(other) == row.Parent }):
		return "repeats a parent"
	}
	return ""
}

// checkAllowed checks the items of all pages so far.
func (m *shopModel) checkAllowed(req shopRequest, items []int) error {
	for i, item := range items {
		if reason := m.filter(req, items[:i], item); reason != "" {
			return fmt.Errorf("item %d of %v %s", item, items, reason)
		}
	}
	return nil
}

// checkExhausted checks that no item could follow.
func (m *shopModel) checkExhausted(req shopRequest, items []int) error {
	for item, row := range m.catalog {
		if m.filter(req, items, item) == "" {
			return fmt.Errorf("the list ends after %v, although %+v qualifies", items, *row)
		}
	}
	return nil
}
