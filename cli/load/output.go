package load

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/report"
)

// PrintResult prints the result of a load test.
func PrintResult(a *cli.App, r *report.Result) error {
	if r.Calls != nil && r.Calls.DeadLetters != "" {
		fmt.Fprintln(a.Err, "warning: the actors have dead letters, such as failed timers, which do not count as errors; "+
			"see: granary deadletter ls", r.Calls.DeadLetters)
	}
	if a.JSON() {
		return a.PrintJSON(r.JSON())
	}
	err := a.PrintFigures(slices.Concat(loadFigures(r), courseFigures(a, r), verificationFigures(r))...)
	outcome := r.Outcome()
	for _, finding := range outcome.Findings {
		fmt.Fprintf(a.Out, "  %s\n", cli.Plain(finding))
	}
	if r.Probe != nil && r.Probe.Story != "" {
		fmt.Fprintf(a.Out, "\n%s", r.Probe.Story)
	}
	if outcome.Verified != "" {
		fmt.Fprintln(a.Out, a.Screen.Out.Green("verified: "+outcome.Verified))
	}
	return err
}

// courseFigures are the phases, node changes, thresholds and capacity. The HTML report has tables of its own for them.
func courseFigures(a *cli.App, r *report.Result) (figures []cli.Figure) {
	unit := "events"
	if r.Calls != nil {
		unit = "calls"
	}
	for i, p := range r.Load.Phases {
		figures = append(figures, cli.Figure{fmt.Sprintf("phase %d", i+1), fmt.Sprintf(
			"%s %s/s (target %s); %s p50, %s p99", cli.Count(uint64(p.Rate)), unit, p.Target,
			cli.Millis(p.Latency.P50), cli.Millis(p.Latency.P99))})
	}
	for _, c := range cmp.Or(r.Cluster, &report.Cluster{}).Changes {
		if !c.Leadership {
			figures = append(figures, cli.Figure{"node change",
				cli.Plain(fmt.Sprintf("%s %s at %.1f s", c.Node, c.Change, c.Time.Sub(r.Load.Started).Seconds()))})
		}
	}
	for _, c := range r.Checks {
		outcome := a.Screen.Out.Green("passed")
		if c.Failed {
			outcome = a.Screen.Out.Red("failed")
		}
		figures = append(figures, cli.Figure{"fail if",
			fmt.Sprintf("%s: %s, %s", cli.Plain(c.Condition), outcome, c.Measured())})
	}
	if r.Capacity != nil {
		figures = append(figures, cli.Figure{"capacity", r.Capacity.String()})
	}
	return figures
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

func writeReport(file string, r *report.Result) error {
	rows := func(figures []cli.Figure) (rows []report.Row) {
		for _, f := range figures {
			if f[0] == "ledger" { // the section has this title
				f[0] = "checked"
			}
			if f[0] != "" {
				rows = append(rows, report.Row{Name: f[0], Value: f[1]})
			}
		}
		return rows
	}
	page := report.Page{Result: r, Summary: rows(loadFigures(r)), Verification: rows(verificationFigures(r))}
	var html bytes.Buffer
	if err := page.Write(&html); err != nil {
		return err
	}
	return os.WriteFile(file, html.Bytes(), 0o666)
}
