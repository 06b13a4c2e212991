package starter

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/excerpt"
)

// maxFactorBytes keeps the table of factors within the length of an expression.
const maxFactorBytes = 1700

// scale makes the amounts of several currencies comparable. A file has no exchange rates, so each factor maps its
// currency's median amount to that of the most frequent currency.
type scale struct {
	// field is the name of the scaled amount.
	field string
	// factors has the entries of a CEL map.
	factors []string
}

func (c *column) holdsCurrencies() bool {
	isOther := func(text string) bool { return !dataset.IsCurrency(text) }
	return tabular.Normalize(c.title) == "currency" || len(c.examples) > 0 && !slices.ContainsFunc(c.examples, isOther)
}

// detectCurrency finds the column with the amount's currency, if the file has several currencies.
func (d *Draft) detectCurrency(t *tabular.Table) error {
	if d.amount == nil || dataset.NamesCurrency(d.amount.title) {
		return nil
	}
	columns, named := d.declared(), dataset.CurrencyColumn(t, d.amount.Column)
	i := slices.IndexFunc(columns, func(c *column) bool { return named != nil && c.Is(named) && c != d.amount })
	if i < 0 {
		i = slices.IndexFunc(columns, (*column).holdsCurrencies)
	}
	if i >= 0 && columns[i].typ == typeString && columns[i].varies() {
		d.currency = columns[i]
	} else if marks := d.amount.marks; len(marks) > 1 {
		return fmt.Errorf("%q mixes amounts in %s and %s; put the currency into a column of its own, or pass --amount ''",
			excerpt.Of(d.amount.Name), marks[0], marks[1])
	}
	return nil
}

// varies reports whether the values differ in more than case.
func (c *column) varies() bool {
	return slices.ContainsFunc(c.examples, func(text string) bool { return !strings.EqualFold(text, c.examples[0]) })
}

// addMark notes the first two currencies in cells such as €12.50.
func (c *column) addMark(r *tabular.Row) {
	mark := r.Currency(c.Column)
	if mark != "" && len(c.marks) < 2 && !slices.Contains(c.marks, mark) {
		c.marks = append(c.marks, strings.Clone(mark))
	}
}

// fitScale chooses the factors from a sample of the amounts by currency, and returns the sample scaled.
func (d *Draft) fitScale(amounts map[string][]float64) (scaled []float64) {
	byRows := func(a, b string) int { return cmp.Or(len(amounts[b])-len(amounts[a]), cmp.Compare(a, b)) }
	base, size := 0.0, 0
	for _, code := range slices.SortedFunc(maps.Keys(amounts), byRows) {
		median := medianSize(amounts[code])
		base = cmp.Or(base, median)
		factor := twoDigits(base / median)
		entry := fmt.Sprintf("%s: %g", literal(code), factor)
		// A few rows say little about a currency, and few of its events will need a review.
		isRare := len(amounts[code]) < min(minEvidence, len(scaled)/500)
		if isRare || math.IsInf(factor, 0) || size+len(entry) > maxFactorBytes {
			continue
		}
		size += len(entry) + len(", ")
		d.scale.factors = append(d.scale.factors, entry)
		for _, amount := range amounts[code] {
			scaled = append(scaled, amount*factor)
		}
	}
	d.warn("%q has several currencies, so features and rules use %s; its factors come from the median amounts, so "+
		"replace them with exchange rates", excerpt.Of(d.currency.Name), d.scale.field)
	return scaled
}

// medianSize ignores signs and zeros. It is 1 if nothing remains.
func medianSize(amounts []float64) float64 {
	var sizes []float64
	for _, amount := range amounts {
		if amount != 0 {
			sizes = append(sizes, math.Abs(amount))
		}
	}
	if sizes == nil {
		return 1
	}
	slices.Sort(sizes)
	return sizes[len(sizes)/2]
}

// scaledValue returns the expression of the scaled amount, which is null for a currency without a factor.
func (d *Draft) scaledValue() string {
	code := d.currency.Field + ".upperAscii()"
	if d.currency.missing.rows > 0 {
		code = fmt.Sprintf("has(%s) ? %s : ''", d.currency.Field, code)
	}
	return fmt.Sprintf("%s * {%s}[%s]", d.amount.Field, strings.Join(d.scale.factors, ", "), code)
}

// upperASCII is CEL's upperAscii.
func upperASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return r
		}
		return unicode.ToUpper(r)
	}, text)
}
