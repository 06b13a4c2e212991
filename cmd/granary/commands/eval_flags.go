package commands

import (
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/cli/eval"
)

// evalFlags are the flags that all evaluations share.
type evalFlags struct {
	input  inputFlags
	period eval.Period
	seed   uint64
	report string
}

func (e *evalFlags) addTo(cmd *cobra.Command, defaultFrom string) {
	f := cmd.Flags()
	f.Func("test-from", "test the rows from this UTC `time` on (default: "+defaultFrom+")", setMoment(&e.period.From))
	f.Func("test-until", "stop before this UTC `time`", setMoment(&e.period.Until))
	f.Uint64Var(&e.seed, "seed", 0, "instead of a file, use simulated data from this `seed`")
	f.StringVar(&e.report, "report", "", "also write an HTML report with curves to this `file`")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 1 || (len(args) == 1) == f.Changed("seed"):
			return usageFailure(cmd, "%s takes either one FILE or --seed", cmd.CommandPath())
		case !e.period.Until.IsZero() && !e.period.From.Before(e.period.Until):
			return usageFailure(cmd, "%s: --test-from must be before --test-until", cmd.CommandPath())
		}
		return nil
	}
}

func setMoment(t *time.Time) func(string) error {
	return func(text string) (err error) {
		*t, err = parseMoment(text, time.Now())
		return err
	}
}

// checkReport fails before the replay if the report could not be written after it, or would replace an input.
func (e *evalFlags) checkReport(inputs ...string) error {
	if e.report == "" {
		return nil
	}
	const next = "pass another file to --report"
	existing, missing := os.Stat(e.report)
	for _, path := range inputs {
		if input, err := os.Stat(path); err == nil && os.SameFile(input, existing) {
			return failed(next, "--report would overwrite the input %s", path)
		}
	}
	f, err := os.OpenFile(e.report, os.O_WRONLY|os.O_CREATE, 0o666)
	if err != nil {
		return failed(next, "cannot write the report: %w", err)
	}
	if missing != nil {
		return errors.Join(f.Close(), os.Remove(e.report))
	}
	return f.Close()
}
