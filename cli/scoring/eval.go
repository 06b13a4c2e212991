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

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/eval"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/internal/duration"
)

// A single shard applies a batch in time order, also at the grains that its events send to.
const fraudShards, recommendShards = 1, 1

// EvalCommand is `granary eval`.
func EvalCommand(a *cli.App, h *run.Host) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "eval",
		Short: "Measure an app, fraud detection or recommendations on your data",
		Long: `Replays a file locally and prints quality metrics beside simple baselines. No running cluster is needed or
changed. Files are read as by "granary import".`,
		Example: `  granary eval app app.yaml payments.csv
  granary eval fraud transactions.csv --report fraud.html
  granary eval recommend ratings.csv`,
	}, evalAppCommand(a, h), evalFraudCommand(a, h), evalRecommendCommand(a, h))
}

// evalResult is also the JSON output.
type evalResult interface{ Report() eval.Report }

// evalRun replays planned data through the node at a target.
type evalRun func(context.Context, *cli.Target, *cli.Conn, eval.Progress) (evalResult, error)

// evaluate runs an evaluation on a temporary node and shows the result.
func evaluate(ctx context.Context, a *cli.App, h *run.Host, shards int, reportPath string, replay evalRun) error {
	result, err := onTemporaryNode(ctx, a, h, shards, replay)
	if err != nil {
		return err
	}
	return present(a, result, reportPath)
}

func onTemporaryNode(ctx context.Context, a *cli.App, h *run.Host, shards int, replay evalRun) (evalResult, error) {
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGPIPE) // a closed pipe must not skip the cleanup
	defer cancel()
	t, stop, err := run.StartTemporaryNode(ctx, a, h, shards)
	if err != nil {
		return nil, err
	}
	defer stop()
	conn, err := t.DialRetrying()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	progress := startProgress(a)
	result, err := replay(ctx, t, conn, func(done, total int) { progress.set("replayed", done, total) })
	progress.stop()
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return result, nil
}

func present(a *cli.App, result evalResult, reportPath string) error {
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
	f.StringVar(&e.report, "report", "", "also write an HTML report with curves to this `file`")
}

// addSeed lets simulated data replace the file.
func (e *evalFlags) addSeed(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&e.seed, "seed", 0, "instead of a file, use simulated data from this `seed`")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 || (len(args) == 1) == cmd.Flags().Changed("seed") {
			return cli.Usage(cmd, "%s takes either one FILE or --seed", cmd.CommandPath())
		}
		return e.checkPeriod(cmd)
	}
}

func (e *evalFlags) checkPeriod(cmd *cobra.Command) error {
	if !e.period.Until.IsZero() && !e.period.From.Before(e.period.Until) {
		return cli.Usage(cmd, "%s: --test-from must be before --test-until", cmd.CommandPath())
	}
	return nil
}

const otherPeriod = "use more data, or change --test-from or --test-until"

// labelledFlags are the flags of the evaluations of decisions.
type labelledFlags struct {
	evalFlags
	protocol      eval.FraudProtocol
	delay, labels string
	scores        output
}

func (e *labelledFlags) addLabelledTo(cmd *cobra.Command, row, groups string) {
	e.addTo(cmd, "the last 20%")
	f := cmd.Flags()
	f.StringVar(&e.delay, "label-delay", "7d", "`duration` from each "+row+" to its label")
	f.StringVar(&e.labels, "labels", "all", "which labels are sent; `mode` is all or frauds")
	f.Func("exclude-known-from", "do not test "+groups+" already known to have had a fraud since this `time`",
		setMoment(&e.protocol.ExcludeKnownFrom))
	e.scores.flag = "--scores"
	f.StringVar(&e.scores.path, "scores", "", "also write each tested "+row+" and its decision to this CSV `file`")
}

func (e *labelledFlags) parse(cmd *cobra.Command) error {
	delay, err := duration.Parse(e.delay)
	switch {
	case err != nil || delay <= 0:
		return cli.Usage(cmd, "%s: --label-delay must be a positive duration such as 7d or 12h", cmd.CommandPath())
	case e.labels != "all" && e.labels != "frauds":
		return cli.Usage(cmd, "%s: --labels must be all or frauds", cmd.CommandPath())
	case e.scores.path == "-":
		return cli.Usage(cmd, "%s: --scores needs a file, because standard output has the report", cmd.CommandPath())
	}
	e.protocol.Period, e.protocol.LabelDelay, e.protocol.FraudsOnly = e.period, delay, e.labels == "frauds"
	return nil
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
