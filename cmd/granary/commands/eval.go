package commands

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cmd/granary/config"
	"github.com/granary-dev/granary/internal/cli/eval"
)

// Every shard adds to the cost of waiting for a batch, and ratings are mostly replayed one at a time.
const fraudShards, recommendShards = 4, 1

func (a *app) evalCommand() *cobra.Command {
	return a.group(&cobra.Command{
		Use:   "eval",
		Short: "Measure fraud detection or recommendations on your data",
		Long: `Replays a file through a temporary local node and prints quality metrics beside simple baselines. No running
cluster is needed or changed. Files are read as by "granary import".`,
		Example: `  granary eval fraud transactions.csv --report fraud.html
  granary eval recommend ratings.csv`,
	}, a.evalFraudCommand(), a.evalRecommendCommand())
}

// evalResult is also the JSON output.
type evalResult interface{ Report() eval.Report }

// evalRun replays planned data through the node at a target.
type evalRun func(context.Context, *target, *nodeConn, eval.Progress) (evalResult, error)

// evaluate runs an evaluation on a temporary node and shows the result.
func (a *app) evaluate(ctx context.Context, shards int, reportPath string, run evalRun) error {
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGPIPE) // a closed pipe must not skip the cleanup
	defer cancel()
	t, stop, err := a.startTemporaryNode(ctx, shards)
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
	result, err := run(ctx, t, conn, func(done, total int) {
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

// startTemporaryNode starts a node on loopback in this process. Stopping it removes its data.
func (a *app) startTemporaryNode(ctx context.Context, shards int) (_ *target, stop func(), err error) {
	const next = "set TMPDIR to a writable directory with free space"
	c, err := config.Load(config.Sources{Form: config.Alone})
	if err != nil {
		return nil, nil, err
	}
	c.Listen.API, c.Shards, c.LogLevel = "127.0.0.1:0", shards, slog.LevelError
	if c.DataDir, err = os.MkdirTemp("", "granary-eval-"); err != nil {
		return nil, nil, failed(next, "eval: %w", err)
	}
	remove := func() { removeFolder(c.DataDir) }
	a.beforeExit(remove)
	node, err := a.StartNode(ctx,
		NodeOptions{Config: c.Config, Version: readBuild().Version, Catalog: a.Catalog, Logger: a.logger(&c.Config)})
	if err != nil {
		remove()
		return nil, nil, failed(next, "eval: cannot start a temporary node: %w", err)
	}
	return &target{address: hostPorts{hostPort(node.Addr())}, timeout: time.Minute}, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTime)
		defer cancel()
		_ = node.Shutdown(ctx) // its data is discarded
		remove()
	}, nil
}

func (a *app) showEvaluation(result evalResult) error {
	if a.format == formatJSON {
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
	if a.format != formatJSON {
		fmt.Fprintf(a.Err, "wrote %s\n", plain(path))
	}
	return nil
}
