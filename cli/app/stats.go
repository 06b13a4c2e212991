package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// printStats prints the decisions of one version in full, and one line for each of the others.
func printStats(a *cli.App, app *appv1.App, version *appv1.AppVersion, s *appv1.GetAppStatsResponse,
	revenue *appv1.RevenueReport,
) error {
	err := printProgress(a, s)
	if err != nil {
		return err
	}
	others := [][]string{{"OTHER VERSION", "EVENT", "DECISIONS", "OUTCOMES"}}
	for _, d := range s.Decisions {
		if d.Version == version.Number {
			if err := printDecisionStats(a, d, spec.Find(version.Spec.Decide, d.Event)); err != nil {
				return err
			}
		} else if d.Total.Count > 0 {
			others = append(others, []string{fmt.Sprint(d.Version), d.Event, hitsText(d.Total), outcomesText(d.Outcomes)})
		}
	}
	for _, e := range s.Experiments {
		// Every experiment is measured by the active version's labels.
		err := printExperiment(a, app.Active.GetSpec(), e)
		if err == nil {
			err = printRevenue(a, e, revenue)
		}
		if err != nil {
			return err
		}
	}
	measured := decisionModels(s)
	err = printTables(a, others, feedTable(s.Feeds), sourceTable(s.Sources), faultTable(s.Faults),
		droppedTable(s.Dropped), modelTable(measured))
	if err != nil {
		return err
	}
	figures := coverageFigures(s.Models)
	for _, m := range s.Models {
		figures = append(figures, trainerFigures(m)...)
	}
	if len(measured) > 0 {
		figures = append(figures, cli.Figure{}, cli.Figure{"over time", "granary app show " + app.Name + " --quality"})
	}
	return a.PrintFigures(append(figures, warnings(app.Name, s)...)...)
}

func printDecisionStats(a *cli.App, d *appv1.DecisionStats, declared *appv1.DecideSpec) error {
	figures := []cli.Figure{{},
		{"decisions", fmt.Sprintf("%s on %s by version %d", hitsText(d.Total), d.Event, d.Version)}}
	if labelled(d.Total) {
		var names []string
		for _, l := range d.Total.Labels {
			names = append(names, l.Label)
		}
		legend := "(+true -false)"
		if slices.ContainsFunc(d.Total.Labels, func(l *appv1.LabelHits) bool { return l.Immature > 0 }) {
			legend = "(+true -false ?immature)"
		}
		figures = append(figures, cli.Figure{"labels", legend + " so far, of " + strings.Join(names, ", ")})
	}
	if d.Stopped.GetCount() > 0 {
		figures = append(figures, cli.Figure{"stopped", hitsText(d.Stopped) + " did not take place"})
	}
	if d.HeldOut.GetCount() > 0 {
		figures = append(figures, cli.Figure{"held out", hitsText(d.HeldOut) + " passed instead of a model's stop"})
	}
	if d.Degraded.Count > 0 {
		const causes = " lacked an input, or may have missed events of a feed or timer (SQL names it in _unavailable)"
		figures = append(figures, cli.Figure{"degraded", hitsText(d.Degraded) + causes})
	}
	if err := a.PrintFigures(figures...); err != nil {
		return err
	}
	outcomes := [][]string{{"OUTCOME", ">SHARE", "DECISIONS"}}
	for _, o := range d.Outcomes {
		share := fmt.Sprintf("%.2f%%", 100*float64(o.Hits.Count)/float64(max(1, d.Total.Count)))
		outcomes = append(outcomes, []string{o.Outcome, share, hitsText(o.Hits)})
	}
	rules := [][]string{{"RULE", "THEN", "DECIDED", "MATCHED", "FAILED", "?WHEN"}}
	shadowRules := [][]string{{"SHADOW RULE", "THEN", "MATCHED", "FAILED", "WOULD CHANGE", "?WHEN"}}
	for _, l := range d.Lists {
		then := declared.GetAllowed()
		if l.Rule == spec.BlockList {
			then = declared.GetBlocked()
		}
		rules = append(rules, []string{l.Rule, then, hitsText(l.Hits), "-", "-", l.Listed + " is listed"})
	}
	var skipped skippedRules
	for _, r := range declared.GetRules() {
		counts := &appv1.RuleStats{}
		if i := slices.IndexFunc(d.Rules, func(s *appv1.RuleStats) bool { return s.Rule == r.Name }); i >= 0 {
			counts = d.Rules[i]
		}
		effect, matched, failed := spec.Effect(r), hitsText(counts.Matched), hitsText(failures(counts))
		skipped.add(r.Name, counts.Untrained.GetCount())
		when := spec.OneLine(r.When)
		if r.Shadow {
			shadowRules = append(shadowRules, []string{r.Name, effect, matched, failed, outcomesText(counts.Changed), when})
		} else {
			rules = append(rules, []string{r.Name, effect, hitsText(counts.Decided), matched, failed, when})
		}
	}
	shadow := [][]string{{"LIVE", "SHADOW", "DECISIONS"}}
	for _, s := range d.Shadow {
		shadow = append(shadow, []string{s.Live, s.Shadow, hitsText(s.Hits)})
	}
	return cmp.Or(printTables(a, outcomes, rules, shadowRules), skipped.print(a), printTables(a, shadow))
}

func labelled(h *appv1.Hits) bool {
	return slices.ContainsFunc(h.GetLabels(), func(l *appv1.LabelHits) bool {
		return l.Positives+l.Negatives+l.Matured > 0
	})
}

func hitsText(h *appv1.Hits) string {
	if !labelled(h) {
		return cli.Count(h.GetCount())
	}
	var labels []string
	for _, l := range h.Labels {
		text := "+" + cli.Count(l.Positives) + " -" + cli.Count(l.Negatives+l.Matured)
		if l.Immature > 0 {
			text += " ?" + cli.Count(l.Immature)
		}
		labels = append(labels, text)
	}
	return cli.Count(h.Count) + " (" + strings.Join(labels, ", ") + ")"
}

func outcomesText(outcomes []*appv1.OutcomeStats) string {
	var parts []string
	for _, o := range outcomes {
		parts = append(parts, o.Outcome+" "+hitsText(o.Hits))
	}
	return cli.Dash(strings.Join(parts, ", "))
}

func warnings(name string, s *appv1.GetAppStatsResponse) []cli.Figure {
	figures := append(sourceWarnings(name, s.Sources), faultWarnings(s.Faults)...)
	for _, c := range s.UnmatchedLabels {
		figures = append(figures, cli.Figure{"unmatched", fmt.Sprintf(
			"%s of %s without an event so far; check the ids", cli.Plural(c.Count, "label"), c.Name)})
	}
	for _, c := range s.RepeatedIds {
		figures = append(figures, cli.Figure{"repeated", fmt.Sprintf(
			"%s with the id of an earlier one; labels apply only to the first", cli.Plural(c.Count, c.Name+" event"))})
	}
	if len(s.Unavailable) > 0 {
		figures = append(figures, cli.Figure{"incomplete", "the figures lack " + strings.Join(s.Unavailable, ", ") +
			"; granary status shows the unavailable shards"})
	}
	if figures == nil {
		return nil
	}
	return append([]cli.Figure{{}}, figures...)
}
