// Package load holds the commands that run load tests and verify their results.
package load

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/baseline"
)

// Command is `granary load`.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "load",
		Short: "Run load tests and verify the results",
		Example: `  granary load run transactions --for 10s
  granary load baseline`,
	}
	run := cli.Group(&cobra.Command{
		Use:     "run",
		Short:   "Run a workload against a cluster",
		Example: "  granary load run transactions --for 10s",
	}, transactionsCommand(a), ratingsCommand(a), measurementsCommand(a), probeCommand(a), queueCommand(a),
		templateCommand(a), appCommand(a), actorsCommand(a))
	return cli.Group(cmd, run, loadCompareCommand(a), loadBaselineCommand(a), loadBaselineServerCommand(a))
}

// loadBaselineServerCommand is the process that the baseline measures. It is part of `load baseline` and not shown.
func loadBaselineServerCommand(a *cli.App) *cobra.Command {
	var stores int
	cmd := &cobra.Command{
		Use:    "baseline-server DIR",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return baseline.Serve(cmd.Context(), baseline.ServeOptions{Dir: args[0], Stores: stores}, a.In, a.Out)
		},
	}
	cmd.Flags().IntVar(&stores, "stores", 1, "`number` of stores")
	return cmd
}

func loadBaselineCommand(a *cli.App) *cobra.Command {
	var o baseline.Options
	cmd := &cobra.Command{
		Use:   "baseline",
		Short: "Benchmark a minimal pipeline for comparison",
		Long: `Measures this machine's upper bound with a minimal server that streams, hashes, applies, syncs and
acknowledges events, without grains, consensus, deduplication or recovery. It needs no node. Compare it with
"granary load run measurements", run right afterwards on the same machine.

JSON output: events, seconds, events_per_second, p50_ms, p99_ms, server_us_per_event, client_us_per_event,
commits, event_bytes.`,
		Example: `  granary load baseline
  granary load baseline --unary 64`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runBaseline(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	f.DurationVar(&o.For, "for", 0, "how long to measure (default 5s)")
	f.IntVar(&o.Streams, "streams", 0, "`number` of streams (default 4)")
	f.IntVar(&o.Batch, "batch", 0, "`number` of events per batch (default 100)")
	f.IntVar(&o.Accounts, "accounts", 0, "`number` of distinct keys (default 10000)")
	f.IntVar(&o.Unary, "unary", 0, "use this `number` of unary callers instead of streams")
	f.IntVar(&o.Stores, "stores", 0, "`number` of stores to write to; a majority must sync (default 1)")
	f.BoolVar(&o.Scatter, "scatter", false, "spread each batch over all shards")
	f.StringVar(&o.Dir, "data-dir", "",
		"`directory` to write to; its contents are deleted first (default: a temporary one)")
	_ = cmd.MarkFlagDirname("data-dir")
	return cmd
}

func runBaseline(ctx context.Context, a *cli.App, o baseline.Options) error {
	if a.Executable != "" {
		o.Server = []string{a.Executable, "load", "baseline-server"}
	}
	r, err := baseline.Run(ctx, o)
	if err != nil {
		return cli.Fail("granary load baseline --help", "load baseline: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(r)
	}
	return a.PrintFigures(
		cli.Figure{"events", cli.Count(r.Events)},
		cli.Figure{"rate", cli.Count(uint64(r.Rate)) + " events/s"},
		cli.Figure{"latency", cli.Millis(r.P50) + " p50, " + cli.Millis(r.P99) + " p99"},
		cli.Figure{"CPU",
			cli.Micros(r.ServerMicros) + " per event in the server, " + cli.Micros(r.ClientMicros) + " in the client"},
		cli.Figure{"commits", cli.Count(r.Commits)},
	)
}
