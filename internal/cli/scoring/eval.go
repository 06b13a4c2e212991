package scoring

import (
	"cmp"
	"context"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/cli/datafile"
	"github.com/granary-dev/granary/internal/cli/eval"
	"github.com/granary-dev/granary/internal/cli/run"
)

// A single shard applies a batch in time order, also at the grains that its events send to.
const fraudShards, recommendShards = 1, 1

func evalCommand(a *cli.App, h *run.Host) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "eval",
		Short: "Measure fraud detection or recommendations on your data",
		Long: `Replays a file through a temporary local node and prints quality metrics beside simple baselines. No running
cluster is needed or changed. Files are read as by "granary import".`,
		Example: `  granary eval fraud transactions.csv --report fraud.html
  granary eval recommend ratings.csv`,
	}, evalFraudCommand(a, h), evalRecommendCommand(a, h))
}

// evalResult is also the JSON output.
type evalResult interface{ Report() eval.Report }

// evalRun replays planned data through the node at a target.
type evalRun func(context.Context, *cli.Target, *cli.Conn, eval.Progress) (evalResult, error)

// evaluate runs an evaluation on a temporary node and shows the result.
func evaluate(ctx context.Context, a *cli.App, h *run.Host, shards int, reportPath string, replay evalRun) error {
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGPIPE) // a closed pipe must not skip the cleanup
	defer cancel()
	t, stop, err := run.StartTemporaryNode(ctx, a, h, shards)
	if err != nil {
		return err
	}
	defer stop()
	conn, err := t.DialRetrying()
	if err != nil {
		return err
	}
	defer conn.Close()
	live, start, shown := a.NewLiveLine(), time.Now(), time.Now()
	result, err := replay(ctx, t, conn, func(done, total int) {
		if time.Since(shown) >= 200*time.Millisecond {
			shown = time.Now()
			live.Show(fmt.Sprintf("%v: replayed %s of %s (%d%%)", time.Since(start).Round(time.Second), cli.Count(done),
				cli.Plural(total, "row"), 100*done/total))
		}
	})
	live.Clear()
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return cmp.Or(showEvaluation(a, result), saveOutput(a, output{"--report", reportPath}, result.Report().WriteHTML))
}

func showEvaluation(a *cli.App, result evalResult) error {
	if a.JSON() {
		return a.PrintJSON(result)
	}
	report := result.Report()
	if report.Verdict != "" {
		fmt.Fprintln(a.Out, cli.Reflow(cli.Plain(report.Verdict)))
	}
	var facts []cli.Figure
	for _, f := range report.Facts {
		facts = append(facts, cli.Figure{f.Name, cli.Plain(f.Value)})
	}
	err := a.PrintFigures(append(facts, cli.Figure{})...)
	for _, t := range report.Tables {
		if t.Title != "" {
			fmt.Fprintln(a.Out, cli.Plain(t.Title))
		}
		titles := []string{strings.ToUpper(t.Header[0])}
		for _, title := range t.Header[1:] {
			titles = append(titles, ">"+strings.ToUpper(title))
		}
		table := a.NewTable(titles...)
		for _, row := range t.Rows {
			err = cmp.Or(err, table.Row(row...))
		}
		err = cmp.Or(err, table.Flush())
		fmt.Fprintln(a.Out)
	}
	for _, note := range report.Notes {
		fmt.Fprint(a.Out, cli.Reflow(cli.Plain(note)))
	}
	return err
}

// evalFlags are the flags that all evaluations share.
type evalFlags struct {
	input  datafile.Flags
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
			return cli.Usage(cmd, "%s takes either one FILE or --seed", cmd.CommandPath())
		case !e.period.Until.IsZero() && !e.period.From.Before(e.period.Until):
			return cli.Usage(cmd, "%s: --test-from must be before --test-until", cmd.CommandPath())
		}
		return nil
	}
}

func setMoment(t *time.Time) func(string) error {
	return func(text string) (err error) {
		*t, err = cli.ParseMoment(text, time.Now())
		return err
	}
}

// checkOutputs fails before the replay if the report or another output could not be written after it.
func (e *evalFlags) checkOutputs(a *cli.App, inputs []string, others ...output) error {
	return checkOutputs(a, inputs, append(others, output{"--report", e.report}, output{"--rejects", e.input.Rejects}))
}
