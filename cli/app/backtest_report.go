package app

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func printBacktest(a *cli.App, r *appv1.BacktestReport) error {
	if a.JSON() {
		return a.PrintJSON(backtestView(r))
	}
	if r.Summary != "" {
		fmt.Fprintln(a.Out, cli.Plain(r.Summary))
		for _, doubt := range r.Doubts {
			fmt.Fprintln(a.Out, "-", cli.Plain(doubt))
		}
		fmt.Fprintln(a.Out)
	}
	fmt.Fprintf(a.Out, "tested %s of %s", cli.Plural(r.Tested.GetEvents(), r.Event+" event"), r.App)
	if r.Tested.GetEvents() == 0 {
		fmt.Fprintln(a.Out)
	} else if err := (backtestPrinter{a, r}).print(); err != nil {
		return err
	}
	for _, warning := range r.Warnings {
		if !slices.Contains(r.Doubts, warning) {
			fmt.Fprintln(a.Err, "warning:", cli.Plain(warning))
		}
	}
	return nil
}

type backtestPrinter struct {
	app *cli.App
	*appv1.BacktestReport
}

func (p backtestPrinter) print() error {
	fmt.Fprintf(p.app.Out, ", from %s to %s\n", cli.JSONTime(p.FirstTime), cli.JSONTime(p.LastTime))
	if p.Label != "" {
		p.printSummary()
	}
	fmt.Fprintf(p.app.Out, "\"was\" is the count of the active version %d in the same backtest\n", p.ActiveVersion)
	return cmp.Or(p.printCurves(), p.printChanges(), p.printMoney(), p.printOutcomes(), p.printRules(), p.printModels())
}

func (p backtestPrinter) countTitles() []string {
	return []string{">EVENTS", ">TRUE", ">FALSE", ">UNLABELLED"}[:len(p.cells(nil, nil))]
}

func (p backtestPrinter) printCurves() error {
	var rows [][]string
	for _, c := range p.Curves {
		row := []string{c.Rule}
		for _, threshold := range []float64{c.Current, c.Best} {
			at := c.Points[slices.IndexFunc(c.Points, func(at *appv1.CostPoint) bool { return at.Threshold == threshold })]
			cost := p.moneyText(at.Cost, at.Cost, c.Currency)
			if at.Low < at.Cost {
				cost = "up to " + cost
			}
			row = append(row, fmt.Sprint(threshold), cost)
		}
		rows = append(rows, row)
	}
	return p.titled("expected net cost "+backtest.Period(p.BacktestReport)+", if only one threshold changes", rows,
		[]string{"RULE", ">THRESHOLD", ">COST", ">BEST THRESHOLD", ">COST"})
}

func (p backtestPrinter) printChanges() error {
	err := p.printDifferences("the edit changes "+changedOutcomes(p.EditChanges), p.EditChanges)
	if err != nil || len(p.OtherChanges) == 0 {
		return err
	}
	return p.printDifferences(fmt.Sprintf("even without the edit, version %d changes %s from those at the time",
		p.ActiveVersion, changedOutcomes(p.OtherChanges)), p.OtherChanges)
}

func changedOutcomes(all []*appv1.BacktestDifference) string {
	var n uint64
	for _, d := range all {
		n += d.Events.GetEvents()
	}
	if n == 0 {
		return "no live outcome"
	}
	return cli.Plural(n, "live outcome")
}

// printDifferences prints a table for each cause.
func (p backtestPrinter) printDifferences(heading string, all []*appv1.BacktestDifference) error {
	fmt.Fprintf(p.app.Out, "\n%s\n", heading)
	var reasons []string
	rows := map[string][][]string{}
	for _, d := range all {
		reason := d.Cause.GetReason()
		if rows[reason] == nil {
			reasons = append(reasons, reason)
		}
		change := cmp.Or(d.FromOutcome, "(none)") + " -> " + cmp.Or(d.ToOutcome, "(none)")
		rows[reason] = append(rows[reason], slices.Concat([]string{change}, p.cells(d.Events, d.Events),
			p.moneyCells(d.Events), []string{cli.Clip(cli.Plain(strings.Join(d.Examples, ", ")), 60)}))
	}
	for _, reason := range reasons {
		err := p.titled(because(reason), rows[reason], []string{"CHANGE"}, p.countTitles(),
			p.moneyTitles("MONEY TRUE", "MONEY FALSE"), []string{"?EXAMPLES"})
		if err != nil {
			return err
		}
	}
	return nil
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return "cause: " + cli.Plain(reason)
}

func (p backtestPrinter) printOutcomes() error {
	var outcomes, shadow [][]string
	for _, o := range p.Outcomes {
		was := cmp.Or(o.Active, o.Actual)
		outcomes = append(outcomes,
			slices.Concat([]string{o.Name}, p.cells(o.Tested, was), []string{cli.Count(o.Actual.GetEvents())}))
		if o.Shadow != nil {
			shadow = append(shadow, append([]string{o.Name}, p.cells(o.Shadow, was)...))
		}
	}
	return cmp.Or(p.table(outcomes, []string{"OUTCOME"}, p.countTitles(), []string{">AT THE TIME"}),
		p.table(shadow, []string{"WITH SHADOW RULES"}, p.countTitles()))
}

func (p backtestPrinter) printRules() error {
	var rules [][]string
	var skipped skippedRules
	for _, r := range p.Rules {
		skipped.add(r.Name, int64(r.Untrained))
		outcome := cmp.Or(r.Outcome, "(removed)")
		if r.Shadow {
			outcome += " (shadow)"
		}
		rules = append(rules, slices.Concat([]string{r.Name, outcome}, p.cells(r.Tested, cmp.Or(r.Active, r.Actual)),
			[]string{cli.Count(r.Matched), cli.Count(r.Failed - r.Untrained)}))
	}
	return cmp.Or(p.table(rules, []string{"RULE", "OUTCOME"}, p.countTitles(), []string{">MATCHED", ">FAILED"}),
		skipped.print(p.app))
}

func (p backtestPrinter) printModels() error {
	var models [][]string
	for _, m := range p.Models {
		precision, source := "-", m.Source
		if m.AveragePrecision != nil {
			precision = fmt.Sprintf("%.3f", *m.AveragePrecision)
		}
		if source == "journal" && m.Trained > 0 {
			source += ", " + cli.Count(m.Trained) + " trained"
		}
		models = append(models, []string{m.Name, source, cli.Count(m.Scored), cli.Count(m.Measured.GetEvents()), precision})
	}
	err := p.table(models, []string{"MODEL", "SCORES", ">SCORED", ">MEASURED", ">AVERAGE PRECISION"})
	for _, m := range p.Models {
		err = cmp.Or(err, p.printThresholds(m))
	}
	return err
}

func (p backtestPrinter) printThresholds(m *appv1.BacktestModel) error {
	var rows [][]string
	for _, t := range m.Thresholds {
		name := strings.Join(append([]string{fmt.Sprint(t.Probability)}, t.Outcomes...), " ")
		rows = append(rows, slices.Concat([]string{name}, p.cells(t.Events, t.Events), p.moneyCells(t.Events)))
	}
	title := "stopping every event with " + m.Name + " from a threshold on, without lists or rules"
	if unscored := p.Tested.Events - m.Scored; unscored > 0 {
		title += "; this leaves out " + cli.Plural(unscored, "event") + " without a score"
	}
	return p.titled(title, rows, []string{"THRESHOLD"}, p.countTitles(), p.moneyTitles("MONEY CAUGHT", "MONEY REFUSED"))
}

func (p backtestPrinter) printSummary() {
	var tested, before appv1.Tally
	for _, o := range p.Outcomes {
		if was := cmp.Or(o.Active, o.Actual); o.Name != p.Otherwise {
			addLabels(&tested, o.Tested)
			addLabels(&before, was)
		}
	}
	fmt.Fprintf(p.app.Out, "outcomes other than %s catch %s of %s with %s true, and hit %s of %s with it false\n",
		p.Otherwise, beside(positives, &tested, &before), positives(p.Tested), p.Label,
		beside(negatives, &tested, &before), negatives(p.Tested))
	if p.Estimate != "" {
		fmt.Fprintln(p.app.Out, "~ marks an estimate:", p.Estimate)
	}
	if p.Stopped.GetEvents() > 0 {
		fmt.Fprintf(p.app.Out, "stopped at the time: %s, of which %s without a label, and so neither true nor false\n",
			cli.Count(p.Stopped.Events), cli.Count(p.Stopped.Unlabelled))
	}
	if p.HeldOut.GetEvents() > 0 {
		fmt.Fprintf(p.app.Out, "held out at the time: %s, weighted in the average precision\n", cli.Count(p.HeldOut.Events))
	}
}

func addLabels(sum, t *appv1.Tally) {
	sum.Positive += t.Positive
	sum.Negative += t.Negative
	sum.Young += t.Young
	sum.YoungPositive += t.YoungPositive
}

func allEvents(t *appv1.Tally) string  { return cli.Count(t.GetEvents()) }
func unlabelled(t *appv1.Tally) string { return cli.Count(t.GetUnlabelled() - t.GetYoung()) }
func positives(t *appv1.Tally) string  { return estimatedCount(t, t.GetPositive()+youngPositives(t)) }

func negatives(t *appv1.Tally) string {
	return estimatedCount(t, t.GetNegative()+t.GetYoung()-youngPositives(t))
}

func youngPositives(t *appv1.Tally) uint64 { return uint64(math.Round(t.GetYoungPositive())) }

func estimatedCount(t *appv1.Tally, n uint64) string {
	if t.GetYoung() > 0 {
		return "~" + cli.Count(n)
	}
	return cli.Count(n)
}

// beside adds the earlier count where it differs.
func beside(count func(*appv1.Tally) string, tested, was *appv1.Tally) string {
	if count(tested) == count(was) {
		return count(tested)
	}
	return fmt.Sprintf("%s (was %s)", count(tested), count(was))
}

func (p backtestPrinter) cells(tested, was *appv1.Tally) []string {
	cells := []string{beside(allEvents, tested, was)}
	if p.Label == "" {
		return cells
	}
	return append(cells, beside(positives, tested, was), beside(negatives, tested, was), beside(unlabelled, tested, was))
}

func (p backtestPrinter) table(rows [][]string, titles ...[]string) error {
	return p.titled("", rows, titles...)
}

func (p backtestPrinter) titled(heading string, rows [][]string, titles ...[]string) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(p.app.Out)
	if heading != "" {
		fmt.Fprintln(p.app.Out, heading)
	}
	table := p.app.NewTable(slices.Concat(titles...)...)
	for _, row := range rows {
		if err := table.Row(row...); err != nil {
			return err
		}
	}
	return table.Flush()
}

type object = map[string]any

func viewsOf[T any](items []T, view func(T) object) []object {
	views := make([]object, len(items))
	for i, item := range items {
		views[i] = view(item)
	}
	return views
}

func tallyView(t *appv1.Tally) object {
	if t == nil {
		return nil
	}
	return object{"events": t.Events, "positive": t.Positive, "negative": t.Negative, "unlabelled": t.Unlabelled,
		"young": t.Young, "youngPositive": t.YoungPositive,
		"money": viewsOf(t.Money, func(m *appv1.TallyMoney) object {
			return object{"currency": m.Currency, "events": m.Events, "positive": m.Positive, "negative": m.Negative,
				"unlabelled": m.Unlabelled, "youngPositive": m.YoungPositive, "youngNegative": m.YoungNegative}
		})}
}

func differenceView(d *appv1.BacktestDifference) object {
	return object{"fromOutcome": d.FromOutcome, "toOutcome": d.ToOutcome, "events": tallyView(d.Events),
		"examples": orEmpty(d.Examples),
		"cause":    object{"kind": d.Cause.GetKind(), "name": d.Cause.GetName(), "reason": d.Cause.GetReason()}}
}

func thresholdView(t *appv1.BacktestThreshold) object {
	return object{"probability": t.Probability, "outcomes": orEmpty(t.Outcomes), "events": tallyView(t.Events)}
}

func moneyView(m *appv1.BacktestMoney) object {
	return object{"decisions": m.Decisions, "currency": m.Currency, "caught": m.Caught, "missed": m.Missed,
		"refused": m.Refused, "reviewed": m.Reviewed, "unlabelled": m.Unlabelled}
}

func gainView(g *appv1.BacktestGain) object {
	known := func(value float64) any {
		if math.IsNaN(value) {
			return nil
		}
		return value
	}
	return object{"currency": g.Currency, "gain": known(g.Gain), "low": known(g.Low), "high": known(g.High),
		"events": g.Events, "estimated": g.Estimated, "unknown": g.Unknown}
}

func curveView(c *appv1.CostCurve) object {
	return object{"rule": c.Rule, "model": c.Model, "outcome": c.Outcome, "currency": c.Currency, "current": c.Current,
		"best": c.Best, "points": viewsOf(c.Points, func(p *appv1.CostPoint) object {
			return object{"threshold": p.Threshold, "cost": p.Cost, "low": p.Low}
		})}
}

func backtestView(r *appv1.BacktestReport) object {
	return object{"app": r.App, "event": r.Event, "label": r.Label, "otherwise": r.Otherwise,
		"firstTime": cli.JSONTime(r.FirstTime), "lastTime": cli.JSONTime(r.LastTime), "tested": tallyView(r.Tested),
		"stopped": tallyView(r.Stopped), "heldOut": tallyView(r.HeldOut), "warnings": orEmpty(r.Warnings),
		"activeVersion": r.ActiveVersion, "amountField": r.AmountField, "currencyField": r.CurrencyField,
		"editChanges": viewsOf(r.EditChanges, differenceView), "otherChanges": viewsOf(r.OtherChanges, differenceView),
		"money": viewsOf(r.Money, moneyView), "estimatedMoney": viewsOf(r.EstimatedMoney, moneyView),
		"summary": r.Summary, "doubts": orEmpty(r.Doubts), "estimate": r.Estimate, "monthly": r.Monthly,
		"gains": viewsOf(r.Gains, gainView), "curves": viewsOf(r.Curves, curveView),
		"outcomes": viewsOf(r.Outcomes, func(o *appv1.BacktestOutcome) object {
			return object{"name": o.Name, "tested": tallyView(o.Tested), "actual": tallyView(o.Actual),
				"active": tallyView(o.Active), "shadow": tallyView(o.Shadow)}
		}),
		"rules": viewsOf(r.Rules, func(r *appv1.BacktestRule) object {
			return object{"name": r.Name, "outcome": r.Outcome, "shadow": r.Shadow, "tested": tallyView(r.Tested),
				"actual": tallyView(r.Actual), "active": tallyView(r.Active), "matched": r.Matched, "failed": r.Failed,
				"untrained": r.Untrained}
		}),
		"changes": viewsOf(r.Changes, func(c *appv1.BacktestChange) object {
			return object{"actualOutcome": c.ActualOutcome, "outcome": c.Outcome, "events": tallyView(c.Events),
				"examples": orEmpty(c.Examples)}
		}),
		"models": viewsOf(r.Models, func(m *appv1.BacktestModel) object {
			return object{"name": m.Name, "source": m.Source, "scored": m.Scored, "measured": tallyView(m.Measured),
				"averagePrecision": m.AveragePrecision, "trained": m.Trained,
				"thresholds": viewsOf(m.Thresholds, thresholdView)}
		}),
	}
}
