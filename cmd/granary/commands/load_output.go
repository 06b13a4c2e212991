package commands

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/cli/loadreport"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
)

func (a *app) showLoad(report *loadreport.Result) error {
	if a.json() {
		return a.printJSON(report)
	}
	r, figures := report.Load, loadFigures(report)
	for i, p := range r.Phases {
		figures = append(figures, figure{fmt.Sprintf("phase %d", i+1), fmt.Sprintf(
			"%s events/s (target %s); %s p50, %s p99", count(uint64(p.Rate)), p.Target,
			millis(p.Latency.P50), millis(p.Latency.P99))})
	}
	if report.Cluster != nil {
		for _, c := range report.Cluster.Changes {
			if !c.Leadership {
				figures = append(figures, figure{"node change",
					plain(fmt.Sprintf("%s %s at %.1f s", c.Node, c.Change, c.Time.Sub(r.Started).Seconds()))})
			}
		}
	}
	for _, c := range report.Checks {
		outcome := a.screen.out.green("passed")
		if c.Failed {
			outcome = a.screen.out.red("failed")
		}
		figures = append(figures, figure{"fail if", fmt.Sprintf("%s: %s, %s", plain(c.Condition), outcome, c.Measured())})
	}
	if err := a.figures(slices.Concat(figures, verificationFigures(report))...); err != nil {
		return err
	}
	return a.showFindings(report.Ledger)
}

// loadFigures are the totals of a run.
func loadFigures(report *loadreport.Result) []figure {
	r := report.Load
	figures := []figure{
		{"sent", count(r.Sent)},
		{"acknowledged", count(r.Acknowledged)},
		{"refused", count(r.Refused) + listed(r.Refusals)},
		{"unknown", count(r.Unknown)},
		{"rate", fmt.Sprintf("%s events/s over %.1f s", count(uint64(r.Rate)), r.Seconds)},
		{"latency", latencyText(r.Latency)},
	}
	if r.FirstRefusal != "" {
		figures = append(figures, figure{"first refusal", plain(r.FirstRefusal)})
	}
	if r.Late > 0 {
		figures = append(figures, figure{"late", millis(r.Late) + " max behind schedule"})
	}
	if r.Reconnects > 0 {
		figures = append(figures, figure{"reconnects",
			fmt.Sprintf("%s, with %s", count(r.Reconnects), several(r.Duplicates, "event")+" deduplicated")})
	}
	if x := r.Reads; x != nil {
		figures = append(figures,
			figure{"reads", fmt.Sprintf("%s answered, %s/s%s", count(x.Answered), count(uint64(x.Rate)), listed(x.Failed))},
			figure{"read latency", latencyText(x.Latency)})
	}
	if x := report.Asks; x != nil {
		figures = append(figures, figure{"asks",
			fmt.Sprintf("%s, %s answered%s; %s p50, %s p90, %s p99, %s max", count(x.Asked), count(x.Answered),
				listed(x.Failed), millis(x.Latency.P50), millis(x.Latency.P90), millis(x.Latency.P99),
				millis(x.Latency.Max))})
	}
	return figures
}

// verificationFigures describe what was read back after a run.
func verificationFigures(report *loadreport.Result) (figures []figure) {
	if l := report.Ledger; l != nil {
		figures = append(figures, ledgerFigures(l)...)
	}
	if x := report.Recount; x != nil {
		figures = append(figures, figure{"recount", fmt.Sprintf("%s in %s", count(x.Measured), several(x.Probes, "probe"))})
	}
	if q := report.Quality; q != nil {
		figures = append(figures, qualityFigures(q)...)
	}
	return figures
}

func latencyText(l driver.Latency) string {
	return fmt.Sprintf("%s p50, %s p90, %s p99, %s p99.9, %s max",
		millis(l.P50), millis(l.P90), millis(l.P99), millis(l.P999), millis(l.Max))
}

// ledgerFigures are the ledger's lines. Those that should be zero and are not very likely otherwise show only then.
func ledgerFigures(l *ledger.Report) []figure {
	grains := several(l.Accounts, "account") + " and " + several(l.Merchants, "merchant")
	if l.Users > 0 {
		grains = several(l.Users, "user") + " and " + several(l.Products, "product")
	}
	if l.Grains > 0 {
		grains = several(l.Grains, "grain")
	}
	figures := []figure{
		{"", ""},
		{"ledger", fmt.Sprintf("%s of %s, read back in %.1f s", several(l.Checked, "event"), grains, l.Seconds)},
		{"applied", count(l.Folded)},
		{"missing", count(l.Missing)},
		{"duplicated", count(l.Twice)},
	}
	if l.Grains == 0 {
		figures = append(figures, figure{"forwarded", fmt.Sprintf("%s, missing %s, duplicated %s", count(l.Passed),
			count(l.PassedMissing), count(l.PassedTwice))})
	}
	for _, f := range []struct {
		name string
		n    uint64
	}{
		{"out of order", l.OutOfOrder}, {"altered", l.Altered}, {"unexpected", l.Uninvited},
		{"wrong states", l.WrongStates}, {"bad histories", l.BrokenHistories}, {"other sources", l.Foreign},
	} {
		if f.n > 0 {
			figures = append(figures, figure{f.name, count(f.n)})
		}
	}
	return figures
}

func (a *app) showFindings(l *ledger.Report) error {
	if l == nil {
		return nil
	}
	for _, finding := range l.Findings {
		fmt.Fprintf(a.Out, "  %s\n", plain(finding))
	}
	if l.OK() {
		verdict := "verified: no events lost or duplicated"
		if l.Grains == 0 {
			verdict += "; counts and sums match"
		}
		_, err := fmt.Fprintln(a.Out, a.screen.out.green(verdict))
		return err
	}
	return nil
}

// checkReportFile finds out before a run whether its report can be written. It leaves an earlier report intact.
func checkReportFile(file string) error {
	if extension := strings.ToLower(filepath.Ext(file)); extension != ".html" && extension != ".htm" {
		return errors.New("want a file name that ends in .html")
	}
	_, missing := os.Lstat(file)
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil || missing == nil {
		return err
	}
	return os.Remove(file)
}

func writeReport(file string, r *loadreport.Result) error {
	rows := func(figures []figure) (rows []loadreport.Row) {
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
	var crossed []string
	for _, t := range thresholds {
		c := t.Check(r)
		if r.Checks = append(r.Checks, c); c.Failed {
			crossed = append(crossed, c.Condition+" ("+c.Measured()+")")
		}
	}
	if len(crossed) == 0 && len(thresholds) > 0 && r.Interrupted {
		return failed("repeat the run", "%s: interrupted, so the thresholds cover only part of the run", what)
	}
	if len(crossed) == 0 {
		return nil
	}
	f := failed("", "%s: %s crossed: %s", what, several(len(crossed), "threshold"), strings.Join(crossed, ", "))
	f.exit = ExitThreshold
	return f
}
