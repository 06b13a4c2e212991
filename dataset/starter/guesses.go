package starter

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/excerpt"
)

// listGuesses says what was detected, and how to override it.
func (d *Draft) listGuesses() {
	d.guess("the id", "--id", d.id)
	d.guess("the event time", "--time", d.time)
	d.guess("the amount", "--amount", d.amount)
	d.guess("the currency of the amount", "--ignore", d.currency)
	var keys, ids, codes, inputs, binary []*column
	for _, e := range d.entities {
		keys = append(keys, e.column)
	}
	d.guess("keys", "--entity", keys...)
	if s := d.sides; s != nil {
		d.guess("the same accounts in two roles", "--roles or --entity", s.first.column, s.second.column)
	}
	for _, g := range d.groups {
		d.guess(g.plural+", also counted by "+g.group, "--entity", g.of)
	}
	for _, c := range d.free() {
		if c.typ == typeInt || c.typ == typeDouble && c.span().high >= math.MaxInt64 {
			inputs = append(inputs, c)
		} else if c.typ == typeBool && c.widened == typeDouble && !c.namesQuantity() {
			binary = append(binary, c)
		}
	}
	for _, c := range d.declared() {
		if c.numericKey {
			ids = append(ids, c)
		} else if c.numericCode {
			codes = append(codes, c)
		}
	}
	d.guess("numbers that are ids, not quantities", "--type COLUMN=int", ids...)
	d.guess("0 and 1 as numbers, not as no and yes", "--type COLUMN=bool", binary...)
	d.guess("numbers that are codes, not quantities", "--type COLUMN=int", codes...)
	if d.amount == nil {
		d.guess("a quantity to average", "--amount", d.averaged())
	}
	if d.label != nil { // no test finds every id, so the user must see all that could be one
		d.guess("model inputs that are quantities, not ids", "--type COLUMN=string", inputs...)
	}
}

// assumeNulls takes a word such as NA in a key for a missing value, which an import would ask about. The option
// replaces the default words, so it also gets those of other columns.
func (d *Draft) assumeNulls(o *dataset.Options, isKey func(*column) bool) {
	var inKeys, all []string
	for _, c := range d.columns {
		for word, mayBeText := range c.nulls {
			if mayBeText && isKey(c) {
				inKeys = append(inKeys, word)
			} else if !mayBeText || c.typ != typeString {
				all = append(all, word)
			}
		}
	}
	if o.Null != nil || inKeys == nil {
		return
	}
	d.Null = slices.Compact(slices.Sorted(slices.Values(append(all, inKeys...))))
	o.Null = d.Null
	d.Guesses = append(d.Guesses, fmt.Sprintf("words for a missing value: %s (change with --null)", tabular.List(d.Null)))
}

// guess skips the columns that are nil or chosen. Quoting keeps a name inside its comment.
func (d *Draft) guess(what, flag string, columns ...*column) {
	var quoted []string
	for _, c := range columns {
		if c != nil && !c.chosen && c != d.keyless {
			quoted = append(quoted, strconv.Quote(excerpt.Of(c.Name)))
		}
	}
	const perLine = 8
	for part := range slices.Chunk(quoted, perLine) {
		d.Guesses = append(d.Guesses, fmt.Sprintf("%s: %s (change with %s)", what, strings.Join(part, ", "), flag))
	}
}
