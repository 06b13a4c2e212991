package app

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/apps/stats"
	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var verdictTexts = map[string]string{
	stats.Higher:  "%s has a higher rate than %s",
	stats.Lower:   "%s has a lower rate than %s",
	stats.Unclear: "the data cannot tell %s from %s",
	stats.TooFew:  "too little data to compare %s with %s: few true labels, or a few keys have most of the lists",
}

func printExperiment(a *cli.App, e *appv1.Experiment) error {
	err := a.PrintFigures(cli.Figure{}, cli.Figure{"lists", experimentText(e)})
	if err != nil {
		return err
	}
	counts := [][]string{{"VARIANT", ">LISTS", ">ITEMS", ">FALLBACK", ">DEGRADED", ">FAILED"}}
	for _, v := range e.Variants {
		counts = append(counts, []string{cli.Dash(v.Name), cli.Count(v.Lists), cli.Count(v.Items), cli.Count(v.Fallbacks),
			cli.Count(v.Degraded), cli.Count(v.Failed)})
	}
	rates := [][]string{{"LABEL", "VARIANT", ">TRUE", "PER LIST (95% INTERVAL)", "DIFFERENCE"}}
	control, verdicts := e.Variants[0], []cli.Figure{{}}
	for i := range control.Rates {
		for _, v := range e.Variants {
			r := v.Rates[i]
			rates = append(rates, []string{r.Label, cli.Dash(v.Name), cli.Count(r.Positives), estimateText("%.3g", r.Rate),
				estimateText("%+.3g", r.Difference)})
			if text := verdictTexts[r.Verdict]; text != "" {
				verdicts = append(verdicts, cli.Figure{r.Label, fmt.Sprintf(text, v.Name, control.Name)})
			}
		}
	}
	err = printTables(a, counts, rates)
	if err != nil || len(verdicts) == 1 {
		return err
	}
	return a.PrintFigures(verdicts...)
}

func experimentText(e *appv1.Experiment) string {
	text := fmt.Sprintf("%s since version %d", e.Event, e.FirstVersion)
	if !e.Active {
		text += fmt.Sprintf(", ended after version %d", e.LastVersion)
	}
	if len(e.Variants) > 1 {
		text += ", split by " + cmp.Or(e.Split, "request")
	}
	return text
}

func estimateText(verb string, e *appv1.Estimate) string {
	switch {
	case e == nil:
		return "-"
	case e.Low == nil:
		return fmt.Sprintf(verb, e.Value)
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
