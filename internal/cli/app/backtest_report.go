package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func printBacktest(a *cli.App, r *appv1.BacktestReport) error {
	if a.JSON() {
		return a.PrintJSON(backtestView(r))
	}
	fmt.Fprintf(a.Out, "tested %s of %s", cli.Plural(r.Tested.GetEvents(), r.Event+" event"), r.App)
	if r.Tested.GetEvents() == 0 {
		fmt.Fprintln(a.Out)
	} else if err := (backtestPrinter{a, r}).print(); err != nil {
		return err
	}
	for _, warning := range r.Warnings {
		fmt.Fprintln(a.Err, "warning:", cli.Plain(warning))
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
	var outcomes, shadow, rules, changes, models [][]string
	for _, o := range p.Outcomes {
		outcomes = append(outcomes, append([]string{o.Name}, p.cells(o.Tested, o.Actual)...))
		if o.Shadow != nil {
			shadow = append(shadow, append([]string{o.Name}, p.cells(o.Shadow, o.Actual)...))
		}
	}
	for _, r := range p.Rules {
		outcome := cmp.Or(r.Outcome, "(removed)")
		if r.Shadow {
			outcome += " (shadow)"
		}
		rules = append(rules, slices.Concat([]string{r.Name, outcome}, p.cells(r.Tested, r.Actual),
			[]string{cli.Count(r.Matched), cli.Count(r.Failed)}))
	}
	for _, c := range p.Changes {
		changes = append(changes, slices.Concat([]string{cmp.Or(c.ActualOutcome, "(none)") + " -> " + c.Outcome},
			p.cells(c.Events, c.Events), []string{cli.Clip(cli.Plain(strings.Join(c.Examples, ", ")), 60)}))
	}
	for _, m := range p.Models {
		precision := "-"
		if m.AveragePrecision != nil {
			precision = fmt.Sprintf("%.3f", *m.AveragePrecision)
		}
		models = append(models,
			[]string{m.Name, m.Source, cli.Count(m.Scored), cli.Count(m.Measured.GetEvents()), precision})
	}
	counts := []string{">EVENTS", ">TRUE", ">FALSE", ">UNLABELLED"}[:len(p.cells(nil, nil))]
	err := cmp.Or(p.table(outcomes, []string{"OUTCOME"}, counts), p.table(shadow, []string{"WITH SHADOW RULES"}, counts),
		p.table(rules, []string{"RULE", "OUTCOME"}, counts, []string{">MATCHED", ">FAILED"}),
		p.table(changes, []string{"CHANGE"}, counts, []string{"EXAMPLES"}),
		p.table(models, []string{"MODEL", "SCORES", ">SCORED", ">MEASURED", ">AVERAGE PRECISION"}))
	if len(changes) == 0 {
		fmt.Fprintln(p.app.Out, "\nno outcome changes")
	}
	return err
}

func (p backtestPrinter) printSummary() {
	var tested, actual appv1.Tally
	for _, o := range p.Outcomes {
		if o.Name != p.Otherwise {
			tested.Positive, tested.Negative = tested.Positive+o.Tested.Positive, tested.Negative+o.Tested.Negative
			actual.Positive, actual.Negative = actual.Positive+o.Actual.Positive, actual.Negative+o.Actual.Negative
		}
	}
	fmt.Fprintf(p.app.Out, "outcomes other than %s catch %s of %s with %s true, and hit %s of %s with it false\n",
		p.Otherwise, beside(tested.Positive, actual.Positive), cli.Count(p.Tested.Positive), p.Label,
		beside(tested.Negative, actual.Negative), cli.Count(p.Tested.Negative))
	if p.Stopped.GetEvents() > 0 {
		fmt.Fprintf(p.app.Out, "stopped at the time: %s, of which %s without a label, and so neither true nor false\n",
			cli.Count(p.Stopped.Events), cli.Count(p.Stopped.Unlabelled))
	}
	if p.HeldOut.GetEvents() > 0 {
		fmt.Fprintf(p.app.Out, "held out at the time: %s, weighted in the average precision\n", cli.Count(p.HeldOut.Events))
	}
}

// beside adds the count at the time where it differs.
func beside(tested, actual uint64) string {
	if tested == actual {
		return cli.Count(tested)
	}
	return fmt.Sprintf("%s (was %s)", cli.Count(tested), cli.Count(actual))
}

func (p backtestPrinter) cells(tested, actual *appv1.Tally) []string {
	cells := []string{beside(tested.GetEvents(), actual.GetEvents())}
	if p.Label == "" {
		return cells
	}
	return append(cells, beside(tested.GetPositive(), actual.GetPositive()),
		beside(tested.GetNegative(), actual.GetNegative()), beside(tested.GetUnlabelled(), actual.GetUnlabelled()))
}

func (p backtestPrinter) table(rows [][]string, titles ...[]string) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(p.app.Out)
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
	return object{"events": t.Events, "positive": t.Positive, "negative": t.Negative, "unlabelled": t.Unlabelled}
}

func backtestView(r *appv1.BacktestReport) object {
	return object{"app": r.App, "event": r.Event, "label": r.Label, "otherwise": r.Otherwise,
		"firstTime": cli.JSONTime(r.FirstTime), "lastTime": cli.JSONTime(r.LastTime), "tested": tallyView(r.Tested),
		"stopped": tallyView(r.Stopped), "heldOut": tallyView(r.HeldOut), "warnings": orEmpty(r.Warnings),
		"outcomes": viewsOf(r.Outcomes, func(o *appv1.BacktestOutcome) object {
			return object{"name": o.Name, "tested": tallyView(o.Tested), "actual": tallyView(o.Actual),
				"shadow": tallyView(o.Shadow)}
		}),
		"rules": viewsOf(r.Rules, func(r *appv1.BacktestRule) object {
			return object{"name": r.Name, "outcome": r.Outcome, "shadow": r.Shadow, "tested": tallyView(r.Tested),
				"actual": tallyView(r.Actual), "matched": r.Matched, "failed": r.Failed}
		}),
		"changes": viewsOf(r.Changes, func(c *appv1.BacktestChange) object {
			return object{"actualOutcome": c.ActualOutcome, "outcome": c.Outcome, "events": tallyView(c.Events),
				"examples": orEmpty(c.Examples)}
		}),
		"models": viewsOf(r.Models, func(m *appv1.BacktestModel) object {
			return object{"name": m.Name, "source": m.Source, "scored": m.Scored, "measured": tallyView(m.Measured),
				"averagePrecision": m.AveragePrecision}
		}),
	}
}
