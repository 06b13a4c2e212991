package load

import (
	"bytes"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/loadtest/report"
)

// maxResultBytes holds the timeline of about a week at the default interval.
const maxResultBytes = 512 << 20

func loadCompareCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "compare A B",
		Short: "Compare the results of two load tests",
		Long: `Shows how throughput, latency and errors changed from A to B, two files written by "granary load run
-o json" for any workload but queue and probe. It warns if their settings differ, or
if a run failed, was interrupted or saw nodes change. It needs no node.

JSON output: metrics (metric, unit, a, b, change_percent, direction) and warnings.`,
		Example: `  granary load run measurements -o json > before.json
  granary load run measurements -o json > after.json
  granary load compare before.json after.json`,
		Args: cli.ExactArgs(2, "two result files"),
		RunE: func(_ *cobra.Command, args []string) error {
			const next = "save a result with: granary load run WORKLOAD -o json > FILE"
			var results [2]*report.Result
			for i, file := range args {
				text, err := readText(a, file, maxResultBytes)
				if err != nil {
					return cli.Fail(next, "load compare: %w", err)
				}
				if results[i], err = report.Parse(text); err != nil {
					return cli.Fail(next, "load compare: %s: %w", file, err)
				}
			}
			return showComparison(a, report.Compare(results[0], results[1]))
		},
	}
}

func showComparison(a *cli.App, c report.Comparison) error {
	if a.JSON() {
		return a.PrintJSON(c)
	}
	t := a.NewTable("METRIC", ">A", ">B", ">CHANGE", "")
	for _, m := range c.Metrics {
		cells := []string{m.Metric, "-", "-", "-", m.Direction}
		for i, v := range []*float64{m.A, m.B} {
			if v != nil {
				cells[1+i] = m.Unit.Format(*v)
			}
		}
		if m.Percent != nil && *m.Percent != 0 {
			cells[3] = fmt.Sprintf("%+.1f%%", *m.Percent)
		}
		if err := t.Row(cells...); err != nil {
			return err
		}
	}
	err := t.Flush()
	for _, warning := range c.Warnings {
		fmt.Fprintln(a.Err, "warning:", cli.Plain(warning))
	}
	return err
}

// readText reads a file, or standard input for "-".
func readText(a *cli.App, file string, limit int) ([]byte, error) {
	in, err := a.Open(file)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	text, err := charset.ReadAll(in, limit)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", file, err)
	case len(text) > limit:
		return nil, fmt.Errorf("%s is larger than %d MiB", file, limit>>20)
	case len(bytes.TrimSpace(text)) == 0:
		return nil, fmt.Errorf("%s is empty", file)
	}
	return text, nil
}
