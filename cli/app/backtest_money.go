package app

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// shownCurrencies keeps a cell short. The table of money and the JSON have all currencies.
const shownCurrencies = 3

func (p backtestPrinter) printMoney() error {
	if p.AmountField == "" {
		fmt.Fprintf(p.app.Out, "\nto see money, name its field in decide.%s.amount\n", p.Event)
	}
	names := map[string]string{"actual": "at the time", "active": fmt.Sprint("version ", p.ActiveVersion),
		"tested": "this file", "shadow": "with shadow rules"}
	titles := []string{"MONEY", ">CAUGHT", ">MISSED", ">REFUSED", ">REVIEWED", ">UNLABELLED"}
	var rows [][]string
	all := p.Money
	if p.EstimatedMoney != nil {
		all = p.EstimatedMoney
	}
	for i, m := range all {
		row := []string{cmp.Or(names[m.Decisions], m.Decisions)}
		for j, sum := range sumsOf(m) {
			row = append(row, p.moneyText(sum, sumsOf(p.Money[i])[j], m.Currency))
		}
		rows = append(rows, row)
	}
	field := p.AmountField
	if monetary.InMinorUnits(field) {
		field += " in major units"
	}
	heading := "money is the field " + field + ", summed for each value of " + p.CurrencyField
	if p.CurrencyField == "" {
		heading = "money is the field " + field + ", taken as one currency"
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
		return []string{p.sums(t, unlabelledMoney)}
	}
	return []string{p.sums(t, positiveMoney), p.sums(t, negativeMoney)}
}

func positiveMoney(m *appv1.TallyMoney) (known, young float64)   { return m.Positive, m.YoungPositive }
func negativeMoney(m *appv1.TallyMoney) (known, young float64)   { return m.Negative, m.YoungNegative }
func unlabelledMoney(m *appv1.TallyMoney) (known, young float64) { return m.Unlabelled, 0 }

func (p backtestPrinter) sums(t *appv1.Tally, part func(*appv1.TallyMoney) (known, young float64)) string {
	var parts []string
	for _, m := range t.GetMoney() {
		if known, young := part(m); known+young > 0 {
			parts = append(parts, p.moneyText(known+young, known, m.Currency))
		}
	}
	if more := len(parts) - shownCurrencies; more > 0 {
		parts = append(parts[:shownCurrencies], fmt.Sprint(more, " more"))
	}
	return cmp.Or(strings.Join(parts, " + "), "0")
}

func sumsOf(m *appv1.BacktestMoney) []float64 {
	return []float64{m.Caught, m.Missed, m.Refused, m.Reviewed, m.Unlabelled}
}

// moneyText marks a sum as an estimate if it exceeds what is known.
func (p backtestPrinter) moneyText(sum, known float64, currency string) string {
	text := cli.Plain(backtest.MoneyText(p.BacktestReport, sum, currency))
	if sum > known {
		return "~" + text
	}
	return text
}
