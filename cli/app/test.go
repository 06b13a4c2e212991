package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/apptest"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// maxDiffLine shortens long values in the text output.
const maxDiffLine = 1000

type testReport struct {
	Passed int        `json:"passed"`
	Failed int        `json:"failed"`
	Tests  []testView `json:"tests"`
}

type testView struct {
	File string `json:"file"`
	apptest.Result
}

func testCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "test FILE...",
		Short: "Run the tests in app files",
		Long: `Runs the section "tests" of each file without a node. A test fills lists and sends events to an empty app, and
compares features and decisions with the expected ones:

  tests:
    the fourth payment is declined:
      - {send: payment, with: {card: ada}, repeat: 3, every: 1m}
      - {send: payment, with: {card: ada}, expect: {outcome: decline, features: {card.tries: 3}}}

A test can also call actors, advance the clock and read states. It shows what the scripts print:

    a hold ends:
      - {call: wallet.deposit, key: ada, with: {cents: 5}, expect: {result: 5}}
      - {call: wallet.hold, key: ada, with: {id: h1, cents: 5}}
      - {get: wallet, key: ada, after: 10m, expect: {state: {balance: 5}}}

A test uses no network. A step gives the response to an actor's HTTP request:

      - {respond: bank, status: 200, with: {paid: true}, expect: {id: o1, body: {cents: 5}}}

The exit code is 1 if a test fails, or if a file is invalid or has no tests.

JSON output: passed, failed, and tests with file, name, line and passed. A failed test also has repetition, actual,
and differences with line, column, name, want and got. printed has line, actor and text, and unprinted counts the
lines beyond the first 1,000.`,
		Example: `  granary app test app.yaml
  granary app test apps/*.yaml --output json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage(cmd, "%s takes app files, or - for standard input", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, paths []string) error {
			var report testReport
			for _, path := range paths {
				err := report.run(cmd.Context(), a, path)
				if err != nil {
					return err
				}
			}
			return report.finish(a)
		},
	}
}

func (r *testReport) run(ctx context.Context, a *cli.App, path string) error {
	file, err := ReadFile(a, path)
	if err != nil {
		return err
	}
	path = sourceName(path)
	examples, err := spec.Examples(file.Source, file.Spec)
	if problems, ok := errors.AsType[spec.Problems](err); ok {
		return reportProblems(a, path, file.Source, &scriptFiles{}, problems, "its tests did not run")
	}
	_, err = plan.Draft(file.Spec)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, example := range examples {
		result, err := apptest.Run(ctx, file.Spec, file.Models, example)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		r.Tests = append(r.Tests, testView{path, result})
		if result.Passed {
			r.Passed++
		} else {
			r.Failed++
		}
		if !a.JSON() {
			printTest(a, path, result)
		}
	}
	return nil
}

func printTest(a *cli.App, path string, r apptest.Result) {
	line := func(format string, args ...any) {
		fmt.Fprintln(a.Out, cli.Plain(cli.Clip(fmt.Sprintf(format, args...), maxDiffLine)))
	}
	switch {
	case r.Passed:
		line("ok    %s: %s", path, r.Name)
	case r.Repetition > 0:
		line("FAIL  %s: %s (repetition %d)", path, r.Name, r.Repetition)
	default:
		line("FAIL  %s: %s", path, r.Name)
	}
	for _, p := range r.Printed {
		line("      %s:%d: %s prints: %s", path, p.Line, p.Actor, p.Text)
	}
	if r.Unprinted > 0 {
		line("      and %s", cli.Plural(r.Unprinted, "more printed line"))
	}
	for _, d := range r.Differences {
		line("      %s:%d:%d: %s: want %s, got %s", path, d.Line, d.Column, d.Name, d.Want, d.Got)
	}
	if r.Actual != nil {
		line("      actual: %s", r.Actual.Close())
	}
}

func (r *testReport) finish(a *cli.App) (err error) {
	summary := fmt.Sprintf("%s passed, %s failed", cli.Plural(r.Passed, "test"), cli.Count(r.Failed))
	if a.JSON() {
		err = a.PrintJSON(r)
	} else {
		_, err = fmt.Fprintln(a.Out, summary)
	}
	if err != nil || r.Failed == 0 {
		return err
	}
	return &cli.Failure{Exit: cli.ExitFailed, Problem: summary, Reported: true}
}
