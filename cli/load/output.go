package load

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/loadreport"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
)

// PrintResult prints the result of a load test.
func PrintResult(a *cli.App, report *loadreport.Result) error {
	if a.JSON() {
		return a.PrintJSON(report)
	}
	r, figures := report.Load, loadFigures(report)
	unit := "events"
	if report.Calls != nil {
		unit = "calls"
	}
	for i, p := range r.Phases {
		figures = append(figures, cli.Figure{fmt.Sprintf("phase %d", i+1), fmt.Sprintf(
			"%s %s/s (target %s); %s p50, %s p99", cli.Count(uint64(p.Rate)), unit, p.Target,
			cli.Millis(p.Latency.P50), cli.Millis(p.Latency.P99))})
	}
	if report.Cluster != nil {
		for _, c := range report.Cluster.Changes {
			if !c.Leadership {
				figures = append(figures, cli.Figure{"node change",
					cli.Plain(fmt.Sprintf("%s %s at %.1f s", c.Node, c.Change, c.Time.Sub(r.Started).Seconds()))})
			}
		}
	}
	for _, c := range report.Checks {
		outcome := a.Screen.Out.Green("passed")
		if c.Failed {
			outcome = a.Screen.Out.Red("failed")
		}
		figures = append(figures, cli.Figure{"fail if",
			fmt.Sprintf("%s: %s, %s", cli.Plain(c.Condition), outcome, c.Measured())})
	}
	if report.Capacity != nil {
		figures = append(figures, cli.Figure{"capacity", report.Capacity.String()})
	}
	if err := a.PrintFigures(slices.Concat(figures, verificationFigures(report))...); err != nil {
		return err
	}
	if report.Features != nil {
		return showFeatureFindings(a, report.Features)
	}
	return showFindings(a, report.Ledger)
}

// loadFigures are the totals of a run.
func loadFigures(report *loadreport.Result) []cli.Figure {
	r := report.Load
	figures := eventFigures(r)
	if report.Calls != nil {
		figures = callFigures(r, report.Calls)
	}
	if r.Unsent > 0 {
		figures = append(figures, cli.Figure{"unsent", fmt.Sprintf("%s of the %s that were due; they count as errors",
			cli.Count(r.Unsent), cli.Count(r.Sent+r.Unsent))})
	}
	if r.Late > 0 {
		figures = append(figures, cli.Figure{"late", cli.Millis(r.Late) + " max behind schedule"})
	}
	if r.Generator.Bottleneck {
		figures = append(figures, cli.Figure{"generator", bottleneckText(r.Generator)})
	}
	if r.Reconnects > 0 {
		figures = append(figures, cli.Figure{"reconnects",
			fmt.Sprintf("%s, with %s", cli.Count(r.Reconnects), cli.Plural(r.Duplicates, "event")+" deduplicated")})
	} else if r.Duplicates > 0 {
		figures = append(figures, cli.Figure{"deduplicated", cli.Count(r.Duplicates)})
	}
	if x := r.Reads; x != nil {
		figures = append(figures,
			cli.Figure{"reads", fmt.Sprintf("%s answered, %s/s%s", cli.Count(x.Answered), cli.Count(uint64(x.Rate)),
				cli.Listed(x.Failed))},
			cli.Figure{"read latency", latencyText(x.Latency)})
	}
	if x := report.Asks; x != nil {
		degraded := ""
		if x.Degraded > 0 {
			degraded = " (" + cli.Count(x.Degraded) + " degraded)"
		}
		figures = append(figures, cli.Figure{"asks",
			fmt.Sprintf("%s, %s answered%s; %s p50, %s p90, %s p99, %s max", cli.Count(x.Asked), cli.Count(x.Answered),
				degraded+cli.Listed(x.Failed), cli.Millis(x.Latency.P50), cli.Millis(x.Latency.P90),
				cli.Millis(x.Latency.P99), cli.Millis(x.Latency.Max))})
	}
	if report.Traffic != nil {
		figures = append(figures, trafficFigures(report.Traffic)...)
	}
	return figures
}

func bottleneckText(g driver.GeneratorReport) string {
	cause := "it did not keep the cluster busy"
	if g.Delay > 0 {
		cause = "it delayed events by " + cli.Millis(g.Delay) + " (p99)"
	}
	return "was the bottleneck: " + cause + "; give it more CPU, apart from the nodes"
}

func eventFigures(r *driver.Report) []cli.Figure {
	figures := []cli.Figure{
		{"sent", cli.Count(r.Sent)},
		{"acknowledged", cli.Count(r.Acknowledged)},
		{"refused", cli.Count(r.Refused) + cli.Listed(r.Refusals)},
		{"unknown", cli.Count(r.Unknown)},
		{"rate", fmt.Sprintf("%s events/s over %.1f s", cli.Count(uint64(r.Rate)), r.Seconds)},
		{"latency", latencyText(r.Latency)},
	}
	if r.FirstRefusal != "" {
		figures = append(figures, cli.Figure{"first refusal", cli.Plain(r.FirstRefusal)})
	}
	return figures
}

// verificationFigures describe what was read back after a run.
func verificationFigures(report *loadreport.Result) (figures []cli.Figure) {
	if l := report.Ledger; l != nil {
		figures = append(figures, ledgerFigures(l)...)
	}
	if x := report.Features; x != nil {
		figures = append(figures, featureFigures(x)...)
	}
	if x := report.Recount; x != nil {
		figures = append(figures, cli.Figure{"recount",
			fmt.Sprintf("%s in %s", cli.Count(x.Measured), cli.Plural(x.Probes, "probe"))})
	}
	if q := report.Quality; q != nil {
		figures = append(figures, qualityFigures(q)...)
	}
	return figures
}

func latencyText(l driver.Latency) string {
	return fmt.Sprintf("%s p50, %s p90, %s p99, %s p99.9, %s max",
		cli.Millis(l.P50), cli.Millis(l.P90), cli.Millis(l.P99), cli.Millis(l.P999), cli.Millis(l.Max))
}

// ledgerFigures are the ledger's lines. Those that should be zero and are not very likely otherwise show only then.
func ledgerFigures(l *ledger.Report) []cli.Figure {
	grains := cli.Plural(l.Accounts, "account") + " and " + cli.Plural(l.Merchants, "merchant")
	if l.Users > 0 {
		grains = cli.Plural(l.Users, "user") + " and " + cli.Plural(l.Products, "product")
	}
	if l.Grains > 0 {
		grains = cli.Plural(l.Grains, "grain")
	}
	figures := []cli.Figure{
		{"", ""},
		{"ledger", fmt.Sprintf("%s of %s, read back in %.1f s", cli.Plural(l.Checked, "event"), grains, l.Seconds)},
		{"applied", cli.Count(l.Folded)},
		{"missing", cli.Count(l.Missing)},
		{"duplicated", cli.Count(l.Twice)},
	}
	if l.Grains == 0 {
		figures = append(figures, cli.Figure{"forwarded", fmt.Sprintf("%s, missing %s, duplicated %s", cli.Count(l.Passed),
			cli.Count(l.PassedMissing), cli.Count(l.PassedTwice))})
	}
	for _, f := range []struct {
		name string
		n    uint64
	}{
		{"out of order", l.OutOfOrder}, {"altered", l.Altered}, {"unexpected", l.Uninvited},
		{"wrong states", l.WrongStates}, {"bad histories", l.BrokenHistories}, {"other sources", l.Foreign},
	} {
		if f.n > 0 {
			figures = append(figures, cli.Figure{f.name, cli.Count(f.n)})
		}
	}
	return figures
}

func showFindings(a *cli.App, l *ledger.Report) error {
	if l == nil {
		return nil
	}
	for _, finding := range l.Findings {
		fmt.Fprintf(a.Out, "  %s\n", cli.Plain(finding))
	}
	if l.OK() {
		verdict := "verified: no events lost or duplicated"
		if l.Grains == 0 {
			verdict += "; counts and sums match"
		}
		_, err := fmt.Fprintln(a.Out, a.Screen.Out.Green(verdict))
		return err
	}
	return nil
}

// noResultPage is the report until the run has a result.
const noResultPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>Load test: no result</title>
<h1>No result</h1>
<p>The load test failed before it measured anything, was killed, or is still running. See the command's output.</p>
</html>
`

// resetReport replaces an earlier report before a run, so that it cannot pass for the report of a run that fails.
func resetReport(file string) error {
	if extension := strings.ToLower(filepath.Ext(file)); extension != ".html" && extension != ".htm" {
		return errors.New("want a file name that ends in .html")
	}
	return os.WriteFile(file, []byte(noResultPage), 0o666)
}

func writeReport(file string, r *loadreport.Result) error {
	rows := func(figures []cli.Figure) (rows []loadreport.Row) {
		for _, f := range figures {
			if f[0] == "ledger" { // the section has this title
				f[0] = "checked"
			}
			if f[0] != "" {
				rows = append(rows, loadreport.Row{Name: f[0], Value: f[1]})
			}
		}
		return rows
	}
	page := loadreport.Page{Result: r, Summary: rows(loadFigures(r)), Verification: rows(verificationFigures(r))}
	var html bytes.Buffer
	if err := page.Write(&html); err != nil {
		return err
	}
	return os.WriteFile(file, html.Bytes(), 0o666)
}

// checkThresholds records the outcome of each threshold in the result, and returns a failure if any was crossed.
func checkThresholds(what string, thresholds []loadreport.Threshold, r *loadreport.Result) error {
	for _, t := range thresholds {
		r.Checks = append(r.Checks, t.Check(r))
	}
	crossed := loadreport.Crossed(r.Checks)
	if len(crossed) == 0 && len(thresholds) > 0 && r.Interrupted {
		return cli.Fail("repeat the run", "%s: interrupted, so the thresholds cover only part of the run", what)
	}
	if len(crossed) == 0 {
		return nil
	}
	f := cli.Fail("", "%s: %s crossed: %s", what, cli.Plural(len(crossed), "threshold"), strings.Join(crossed, ", "))
	f.Exit = cli.ExitThreshold
	return f
}
