package commands

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/cli/eval"
)

// Every shard adds to the cost of waiting for a batch, and ratings are mostly replayed one at a time.
const fraudShards, recommendShards = 4, 1

func (a *app) evalCommand(h *nodeHost) *cobra.Command {
	return group(&cobra.Command{
		Use:   "eval",
		Short: "Measure fraud detection or recommendations on your data",
		Long: `Replays a file through a temporary local node and prints quality metrics beside simple baselines. No running
cluster is needed or changed. Files are read as by "granary import".`,
		Example: `  granary eval fraud transactions.csv --report fraud.html
  granary eval recommend ratings.csv`,
	}, a.evalFraudCommand(h), a.evalRecommendCommand(h))
}

// evalResult is also the JSON output.
type evalResult interface{ Report() eval.Report }

// evalRun replays planned data through the node at a target.
type evalRun func(context.Context, *target, *nodeConn, eval.Progress) (evalResult, error)

// evaluate runs an evaluation on a temporary node and shows the result.
func (a *app) evaluate(ctx context.Context, h *nodeHost, shards int, reportPath string, replay evalRun) error {
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGPIPE) // a closed pipe must not skip the cleanup
	defer cancel()
	t, stop, err := a.startTemporaryNode(ctx, h, shards)
	if err != nil {
		return err
	}
	defer stop()
	conn, err := t.dialPatient()
	if err != nil {
		return err
	}
	defer conn.Close()
	live, start, shown := a.newLiveLine(), time.Now(), time.Now()
	result, err := replay(ctx, t, conn, func(done, total int) {
		if time.Since(shown) >= 200*time.Millisecond {
			shown = time.Now()
			live.show(fmt.Sprintf("%v: replayed %s of %s (%d%%)", time.Since(start).Round(time.Second), count(done),
				several(total, "row"), 100*done/total))
		}
	})
	live.clear()
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return cmp.Or(a.showEvaluation(result), a.saveReport(reportPath, result.Report()))
}

func (a *app) showEvaluation(result evalResult) error {
	if a.json() {
		return a.printJSON(result)
	}
	report := result.Report()
	var facts []figure
	for _, f := range report.Facts {
		facts = append(facts, figure{f.Name, plain(f.Value)})
	}
	err := a.figures(append(facts, figure{})...)
	for _, t := range report.Tables {
		titles := []string{strings.ToUpper(t.Header[0])}
		for _, title := range t.Header[1:] {
			titles = append(titles, ">"+strings.ToUpper(title))
		}
		table := a.newTable(titles...)
		for _, row := range t.Rows {
			err = cmp.Or(err, table.row(row...))
		}
		err = cmp.Or(err, table.flush())
		fmt.Fprintln(a.Out)
	}
	for _, note := range report.Notes {
		fmt.Fprint(a.Out, reflow(plain(note)))
	}
	return err
}

func (a *app) saveReport(path string, report eval.Report) error {
	if path == "" {
		return nil
	}
	var page bytes.Buffer
	if err := report.WriteHTML(&page); err != nil {
		return err
	}
	if err := os.WriteFile(path, page.Bytes(), 0o666); err != nil {
		return failed("pass a writable file to --report", "eval: %w", err)
	}
	if !a.json() {
		fmt.Fprintf(a.Err, "wrote %s\n", plain(path))
	}
	return nil
}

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
