package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxCurrencyBytes keeps free text out of the totals of money.
const maxCurrencyBytes = 32

// Amount is the field or derived value of a type of event that is money.
type Amount struct {
	// Field is empty if the event has none, and Column is then -1.
	Field  string
	Column int
	// FixedCurrency is the one in the amount's name. CurrencyField is empty if all amounts are in one currency.
	FixedCurrency, CurrencyField string
	// Provider is set if the field has a provider's minor units.
	Provider monetary.Provider

	event *Event
}

// Amount returns the column of [spec.AmountField]. It searches the columns, so keep the result for many rows.
func (e *Event) Amount() Amount { return e.AmountNamed(spec.AmountField(e.file, e.EventSpec)) }

// FieldAmount is for rows that have only fields. It replaces a derived amount by the default.
func (e *Event) FieldAmount() Amount {
	if a := e.Amount(); a.Column < len(e.Fields) {
		return a
	}
	return e.AmountNamed(spec.AmountField(nil, e.EventSpec))
}

// AmountNamed returns the amount in a field or derived value.
func (e *Event) AmountNamed(name string) Amount {
	a := Amount{Field: name, Column: spec.Index(e.Columns, name), FixedCurrency: monetary.CurrencyInName(name), event: e}
	a.Provider = spec.ProviderOf(e.file, e.Name, name)
	field := spec.CurrencyField(e.EventSpec)
	if a.FixedCurrency == "" && !e.derivesFrom(a.Column, spec.Index(e.Fields, field)) {
		a.CurrencyField = field
	}
	return a
}

func (e *Event) derivesFrom(column, field int) bool {
	needed := []int{column}
	for i := column; i >= len(e.Fields); i-- {
		if slices.Contains(needed, i) {
			needed = append(needed, e.Inputs(i)...)
		}
	}
	return slices.Contains(needed, field)
}

// Of returns a row's amount in the unit of the field, and whether it has one. Minor units are those of ISO 4217.
func (a Amount) Of(row Row) (float64, bool) {
	if a.Field == "" {
		return 0, false
	}
	amount, ok := row[a.Column].(float64)
	if n, isInt := row[a.Column].(int64); isInt {
		amount, ok = float64(n), true
	}
	if a.Provider != "" {
		currency, _ := a.Currency(row)
		amount = a.Provider.ToISO(amount, currency)
	}
	return amount, ok
}

// Currency returns that of a row's amount in capitals. It reports false if the text is too long.
func (a Amount) Currency(row Row) (string, bool) {
	if a.CurrencyField == "" {
		return a.FixedCurrency, true
	}
	text := a.event.ListKey(row, a.CurrencyField)
	if len(text) > maxCurrencyBytes {
		return "", false
	}
	return strings.ToUpper(text), true
}

func describeCosts(c *appv1.Costs) string {
	if c == nil {
		return ""
	}
	return fmt.Sprintf("{fee: %.15g, margin: %.15g, review: %.15g}", c.Fee, c.Margin, c.Review)
}
