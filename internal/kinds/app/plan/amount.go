package plan

import (
	"strings"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
)

// maxCurrencyBytes keeps free text out of the totals of money.
const maxCurrencyBytes = 32

// Amount is the field of a type of event that is money.
type Amount struct {
	// Field is empty if the event has none.
	Field string
	index int
}

// Amount returns the field of [spec.AmountField]. It searches the fields, so keep the result for many rows.
func (e *Event) Amount() Amount {
	field := spec.AmountField(e.file, e.EventSpec)
	return Amount{Field: field, index: spec.Index(e.Fields, field)}
}

// Of returns a row's amount in the unit of the field, and whether it has one.
func (a Amount) Of(row Row) (float64, bool) {
	if a.Field == "" {
		return 0, false
	}
	if n, ok := row[a.index].(int64); ok {
		return float64(n), true
	}
	amount, ok := row[a.index].(float64)
	return amount, ok
}

// Currency returns the field from [spec.CurrencyField] in capitals. It reports false if the text is too long.
func (e *Event) Currency(row Row, field string) (string, bool) {
	text := e.ListKey(row, field)
	if len(text) > maxCurrencyBytes {
		return "", false
	}
	return strings.ToUpper(text), true
}
