package app

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// shownCurrencies keeps a cell short. The table of money and the JSON have all currencies.
const shownCurrencies = 3

func (p backtestPrinter) printMoney() error {
	if p.AmountField == "" && p.ActiveVersion > 0 {
		fmt.Fprintf(p.app.Out, "\nto see money, name its field in decide.%s.amount\n", p.Event)
	}
	names := map[string]string{"actual": "at the time", "active": fmt.Sprint("version ", p.ActiveVersion),
		"tested": "this file", "shadow": "with shadow rules"}
	titles := []string{"MONEY", ">CAUGHT", ">MISSED", ">REFUSED", ">REVIEWED", ">UNLABELLED"}
	var rows [][]string
	for _, m := range p.Money {
		row := []string{cmp.Or(names[m.Decisions], m.Decisions)}
		for _, sum := range []float64{m.Caught, m.Missed, m.Refused, m.Reviewed, m.Unlabelled} {
			row = append(row, p.moneyText(sum, m.Currency))
		}
		rows = append(rows, row)
	}
	heading := "money is the field " + p.AmountField + ", summed for each value of " + p.CurrencyField
	if p.CurrencyField == "" {
		heading = "money is the field " + p.AmountField + ", taken as one currency because there is no field currency"
	}
	return p.titled(heading, rows, titles)
}

func (p backtestPrinter) moneyTitles(positive, negative string) []string {
	switch {
	case p.AmountField == "":
		return nil
	case p.Label == "":
		return []string{">MONEY"}
	}
	return []string{">" + positive, ">" + negative}
}

// moneyCells fills the columns of [backtestPrinter.moneyTitles].
func (p backtestPrinter) moneyCells(t *appv1.Tally) []string {
	switch {
	case p.AmountField == "":
		return nil
	case p.Label == "":
		return []string{p.sums(t, (*appv1.TallyMoney).GetUnlabelled)}
	}
	return []string{p.sums(t, (*appv1.TallyMoney).GetPositive), p.sums(t, (*appv1.TallyMoney).GetNegative)}
}

func (p backtestPrinter) sums(t *appv1.Tally, sum func(*appv1.TallyMoney) float64) string {
	var parts []string
	for _, m := range t.GetMoney() {
		if sum(m) > 0 {
			parts = append(parts, p.moneyText(sum(m), m.Currency))
		}
	}
	if more := len(parts) - shownCurrencies; more > 0 {
		parts = append(parts[:shownCurrencies], fmt.Sprint(more, " more"))
	}
	return cmp.Or(strings.Join(parts, " + "), "0")
}

// isWhole reports whether the amounts seem to be whole numbers. With decimals, cents would look like a larger unit.
func (p backtestPrinter) isWhole(sum float64) bool {
	fractions := math.Mod(sum, 1)
	for _, m := range p.Tested.Money {
		fractions += math.Mod(m.Positive, 1) + math.Mod(m.Negative, 1) + math.Mod(m.Unlabelled, 1)
	}
	return fractions == 0
}

// moneyText has up to two decimals, or more for an amount that would round to 0.
func (p backtestPrinter) moneyText(sum float64, currency string) string {
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(sum, 'f', 2, 64), ".")
	digits := []byte(whole)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = slices.Insert(digits, i, ',')
	}
	text := string(digits) + "." + fraction
	if p.isWhole(sum) {
		text = string(digits)
	} else if sum > 0 && sum < 0.01 {
		text = strconv.FormatFloat(sum, 'g', 3, 64)
	}
	if p.CurrencyField == "" {
		return text
	}
	return text + " " + cli.Plain(cmp.Or(currency, "(no currency)"))
}
