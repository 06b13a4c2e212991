package backtest

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const maxSummaryCurrencies = 3

// headline says in one sentence what the edit gains. With several currencies, their intervals are among the doubts.
func (r *reporter) headline(p *pricing) string {
	out := r.report
	switch {
	case len(out.Gains) == 0:
		return "The edit neither gains nor loses money."
	case p.isTooEarly():
		return "It is too early to tell whether the edit gains or loses money."
	case len(out.Gains) == 1:
		return "The edit " + effectOf(out, out.Gains[0]) + intervalOf(out, out.Gains[0]) + "."
	}
	var effects []string
	for _, g := range out.Gains[:min(len(out.Gains), maxSummaryCurrencies)] {
		effects = append(effects, effectOf(out, g))
	}
	if len(out.Gains) > maxSummaryCurrencies {
		effects = append(effects, "affects further currencies")
	}
	return "The edit " + strings.Join(effects, ", and ") + "."
}

func isUnclear(g *appv1.BacktestGain) bool { return g.Low < 0 && g.High > 0 }

// boundsOf returns the ends of an interval that excludes 0, the smaller sum first.
func boundsOf(r *appv1.BacktestReport, g *appv1.BacktestGain) (least, most string) {
	low, high := math.Abs(g.Low), math.Abs(g.High)
	return MoneyText(r, min(low, high), g.Currency), MoneyText(r, max(low, high), g.Currency)
}

func effectOf(r *appv1.BacktestReport, g *appv1.BacktestGain) string {
	text := func(sum float64) string { return MoneyText(r, math.Abs(sum), g.Currency) }
	verb := "gains"
	if g.Low+g.High < 0 {
		verb = "loses"
	}
	switch least, most := boundsOf(r, g); {
	case isUnpriced(g) && g.Currency == "":
		return fmt.Sprintf("has an unknown effect on %s of the events", countText(float64(g.Events)))
	case isUnpriced(g):
		return "has an unknown effect in " + g.Currency
	case g.Unknown > 0 && isUnclear(g):
		return fmt.Sprintf("may lose up to %s or gain up to %s %s", text(g.Low), text(g.High), Period(r))
	case g.Unknown > 0:
		return fmt.Sprintf("%s between %s and %s %s", verb, least, most, Period(r))
	case isUnclear(g):
		return fmt.Sprintf("%s about %s %s, which may be chance", verb, text(g.Gain), Period(r))
	}
	return fmt.Sprintf("%s about %s %s", verb, text(g.Gain), Period(r))
}

// intervalOf follows [effectOf]. It is empty if that has given bounds.
func intervalOf(r *appv1.BacktestReport, g *appv1.BacktestGain) string {
	switch least, most := boundsOf(r, g); {
	case g.Unknown > 0:
		return ""
	case isUnclear(g):
		return fmt.Sprintf(" (95%% interval: a loss of %s to a gain of %s)", MoneyText(r, -g.Low, g.Currency),
			MoneyText(r, g.High, g.Currency))
	default:
		return fmt.Sprintf(" (95%% interval: %s to %s)", least, most)
	}
}

// Period says what the gains and curves of a report cover.
func Period(r *appv1.BacktestReport) string {
	if r.Monthly {
		return "per month"
	}
	return "on the tested events"
}

// MoneyText writes a sum of a report's amounts in major units, with its currency.
func MoneyText(r *appv1.BacktestReport, sum float64, currency string) string {
	text := monetary.Format(sum/monetary.Divisor(r.AmountField, currency), monetary.Digits(currency))
	switch {
	case monetary.InMinorUnits(r.AmountField):
	case isWhole(r, sum):
		text = monetary.Format(sum, 0)
	case sum > 0 && sum < 0.01 && areTiny(moneyIn(r.Tested, currency)):
		text = strconv.FormatFloat(sum, 'g', 3, 64)
	}
	if r.CurrencyField == "" && currency == "" {
		return text
	}
	return text + " " + cmp.Or(currency, "(no currency)")
}

// isWhole reports whether the amounts seem to be whole numbers. With decimals, cents would look like a larger unit.
func isWhole(r *appv1.BacktestReport, sum float64) bool {
	fractions := math.Mod(math.Abs(sum), 1)
	for _, m := range r.Tested.Money {
		fractions += math.Mod(m.Positive, 1) + math.Mod(m.Negative, 1) + math.Mod(m.Unlabelled, 1)
	}
	return fractions == 0
}

// areTiny reports whether the mean amount is below 1, as in bitcoin.
func areTiny(m *appv1.TallyMoney) bool { return m.Positive+m.Negative+m.Unlabelled < float64(m.Events) }
