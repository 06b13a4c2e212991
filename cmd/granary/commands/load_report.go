package commands

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/granary-dev/granary/internal/cli/loadreport"
)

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
			if f.name == "ledger" { // the section has this title
				f.name = "checked"
			}
			if f.name != "" {
				rows = append(rows, loadreport.Row{Name: f.name, Value: f.value})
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
