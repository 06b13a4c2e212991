package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// verdictTexts take the variant, the control, the measure and the unit.
var verdictTexts = map[string]string{
	stats.Higher:  "%[1]s has a higher %[3]s than %[2]s, per %[4]s",
	stats.Lower:   "%[1]s has a lower %[3]s than %[2]s, per %[4]s",
	stats.Unclear: "the data cannot tell %s from %s in the %s per %s",
	stats.TooFew:  "too little data to compare %s with %s in the %s per %s",
}

func printExperiment(a *cli.App, s *appv1.Spec, e *appv1.Experiment) error {
	err := a.PrintFigures(cli.Figure{}, cli.Figure{"lists", experimentText(e)})
	if err != nil {
		return err
	}
	unit := cmp.Or(e.Split, "request")
	perUnit := "PER " + strings.ToUpper(unit)
	rates := [][]string{{"LABEL", "VARIANT", ">TRUE", ">PER LIST", ">" + perUnit, "DIFFERENCE (95% INTERVAL)"}}
	amounts := [][]string{{"LABEL", "VARIANT", ">AMOUNT", ">" + perUnit, "DIFFERENCE (95% INTERVAL)"}}
	control, verdicts := e.Variants[0], []cli.Figure{{}}
	for i, measured := range control.Rates {
		if note := unitNote(s, measured.Label, measured.Amount); note != "" {
			verdicts = append(verdicts, cli.Figure{measured.Label, note})
		}
		for _, v := range e.Variants {
			r := v.Rates[i]
			judge := func(measure, verdict string) {
				if text := verdictTexts[verdict]; text != "" {
					verdicts = append(verdicts, cli.Figure{r.Label, fmt.Sprintf(text, v.Name, control.Name, measure, unit)})
				}
			}
			rates = append(rates, []string{r.Label, cli.Dash(v.Name), cli.Count(r.Positives), meanText("%.3g", r.Rate),
				meanText("%.3g", r.PerUnit), estimateText("%+.3g", r.PerUnitDifference)})
			judge("rate", r.Verdict)
			if m := r.Amount; m != nil {
				amounts = append(amounts, append([]string{r.Label, cli.Dash(v.Name)}, amountCells(s, r.Label, m)...))
				judge("amount", m.Verdict)
			}
		}
	}
	err = printTables(a, variantTable(e), rates, amounts)
	if err != nil || len(verdicts) == 1 {
		return err
	}
	return a.PrintFigures(verdicts...)
}

func amountDivisor(s *appv1.Spec, label, currency string) float64 {
	divisor := 1.0
	for _, source := range spec.Find(s.GetLabels(), label).GetSources() {
		inISO := spec.ProviderOf(s, source.Event, source.Amount).ToISO(1, currency)
		divisor = max(divisor, monetary.Divisor(source.Amount, currency)/inISO)
	}
	return divisor
}

// unitNote says what is assumed of amounts whose currency the file leaves open.
func unitNote(s *appv1.Spec, label string, m *appv1.VariantAmount) string {
	switch {
	case m == nil || m.Currency != "":
	case m.AnyCurrency:
		return "amounts are shown as sent, and are valid only if all have one currency; select it with the label's where"
	case amountDivisor(s, label, "") > 1:
		return "amounts are minor units divided by 100; a name such as jpy_minor sets their currency"
	}
	return ""
}

// amountCells returns the sum, the mean and its difference. They are in major units unless the currency is open.
func amountCells(s *appv1.Spec, label string, m *appv1.VariantAmount) []string {
	divisor, digits := amountDivisor(s, label, m.Currency), monetary.Digits(m.Currency)
	if m.AnyCurrency && divisor > 1 {
		divisor, digits = 1, 0
	}
	verb := fmt.Sprintf(".%df", digits+1)
	return []string{strings.TrimSpace(fmt.Sprintf("%.*f %s", digits, m.Sum/divisor, m.Currency)),
		meanText("%"+verb, divided(m.PerUnit, divisor)), estimateText("%+"+verb, divided(m.PerUnitDifference, divisor))}
}

func divided(e *appv1.Estimate, divisor float64) *appv1.Estimate {
	if e == nil {
		return nil
	}
	quotient := &appv1.Estimate{Value: e.Value / divisor}
	if e.Low != nil {
		quotient.Low, quotient.High = new(e.GetLow()/divisor), new(e.GetHigh()/divisor)
	}
	return quotient
}

func variantTable(e *appv1.Experiment) [][]string {
	rows := [][]string{{"VARIANT", ">SHARE", ">KEYS", ">LISTS", ">ITEMS", ">FALLBACK", ">DEGRADED", ">FAILED"}}
	for i, v := range e.Variants {
		share, units := spec.ShareOf(e.Variants, i), cli.Count(v.GetUnits())
		if v.Units == nil {
			units = "not counted"
		} else if e.UnitsEstimated {
			units = "~" + units
		}
		rows = append(rows, []string{cli.Dash(v.Name), fmt.Sprintf("%.3g%%", 100*share), units, cli.Count(v.Lists),
			cli.Count(v.Items), cli.Count(v.Fallbacks), cli.Count(v.Degraded), cli.Count(v.Failed)})
	}
	return rows
}

func experimentText(e *appv1.Experiment) string {
	text := fmt.Sprintf("%s since version %d", e.Event, e.FirstVersion)
	if !e.Active {
		text += fmt.Sprintf(", ended; its last list was of version %d", e.LastVersion)
	}
	if len(e.Variants) > 1 {
		text += ", split by " + cmp.Or(e.Split, "request")
	}
	return text
}

func meanText(verb string, e *appv1.Estimate) string {
	if e == nil {
		return "-"
	}
	return fmt.Sprintf(verb, e.Value)
}

func estimateText(verb string, e *appv1.Estimate) string {
	if e == nil || e.Low == nil {
		return meanText(verb, e)
	}
	return fmt.Sprintf(verb+" ("+verb+" to "+verb+")", e.Value, e.GetLow(), e.GetHigh())
}

// decisionModels leaves out the models of shown items, whose scores no tally counts.
func decisionModels(s *appv1.GetAppStatsResponse) []*appv1.ModelStats {
	return slices.DeleteFunc(slices.Clone(s.Models), func(m *appv1.ModelStats) bool {
		return slices.ContainsFunc(s.Experiments, func(e *appv1.Experiment) bool {
			return e.Active && spec.ShownEvent(e.Event) == m.Event
		})
	})
}
