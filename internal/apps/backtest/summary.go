package backtest

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/base/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const maxSummaryCurrencies = 3

// summaryOf takes the number of unknown events that were stopped, and that of the events without an amount.
func summaryOf(r *appv1.BacktestReport, stops, unpriced uint64, pricedRange string) string {
	var effects []string
	var events, estimated, unknown uint64
	for _, g := range r.Gains {
		effects = append(effects, effectOf(r, g))
		events += g.Events
		estimated += g.Estimated
		unknown += g.Unknown
	}
	if len(effects) > maxSummaryCurrencies {
		effects = append(effects[:maxSummaryCurrencies], "affects further currencies")
	}
	text := "The edit " + cmp.Or(strings.Join(effects, ", and "), "neither gains nor loses money")
	var doubts []string
	note := func(n uint64, format string) {
		if n > 0 {
			doubts = append(doubts, fmt.Sprintf(format, monetary.Format(float64(n), 0)))
		}
	}
	note(estimated, "estimated for %s")
	note(stops, "unknown for %s stopped at the time")
	note(unknown-stops, "unknown for %s without a label")
	if doubts != nil {
		text += fmt.Sprintf("; it changes %s of the events, and the truth is %s", monetary.Format(float64(events), 0),
			strings.Join(doubts, " and "))
	}
	if unpriced > 0 {
		text += "; events without a usable amount are left out"
	}
	if pricedRange != "" {
		text += "; " + pricedRange
	}
	return text + "."
}

func effectOf(r *appv1.BacktestReport, g *appv1.BacktestGain) string {
	text := func(sum float64) string { return MoneyText(r, math.Abs(sum), g.Currency) }
	verb, least, most := "gains", g.Low, g.High
	if g.Low+g.High < 0 {
		verb, least, most = "loses", g.High, g.Low
	}
	switch unclear := g.Low < 0 && g.High > 0; {
	case g.Unknown > 0 && unclear:
		return fmt.Sprintf("may lose up to %s or gain up to %s %s", text(g.Low), text(g.High), Period(r))
	case g.Unknown > 0:
		return fmt.Sprintf("%s between %s and %s %s", verb, text(least), text(most), Period(r))
	case unclear:
		return fmt.Sprintf("%s about %s %s, which may be chance (95%% interval: a loss of %s to a gain of %s)", verb,
			text(g.Gain), Period(r), text(g.Low), text(g.High))
	}
	return fmt.Sprintf("%s about %s %s (95%% interval: %s to %s)", verb, text(g.Gain), Period(r), text(least), text(most))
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
