package load

import (
	"context"
	"math"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/measurements"
)

// loadMeasurements holds the flags of `granary load run measurements`.
type loadMeasurements struct {
	loadShape
	probes uint32
	seed   uint64
	asks   float64
}

func loadMeasurementsCommand(a *cli.App) *cobra.Command {
	t, l := &cli.Target{}, loadMeasurements{}
	cmd := &cobra.Command{
		Use:   "measurements",
		Short: "Send minimal events to measure runtime overhead",
		Long: `Sends the workload of "granary load baseline" to grains that only count and sum. The difference
between the two results is the cost of ordering, journaling, deduplication and recovery. Exits 1 if the grains'
counts do not match the acknowledged events.

JSON output: load and asks as for "granary load run transactions", and recount (probes, measured).`,
		Example: `  granary load run measurements --for 10s
  granary load run measurements --rate 20000 --asks 1000 --for 1m`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if l.probes < 1 || l.driver.For <= 0 {
				return cli.Usage(cmd, "--probes and --for must be positive")
			}
			if l.unary < 0 || l.unary > 0 && (l.rate != 0 || cmd.Flags().Changed("streams") || cmd.Flags().Changed("batch")) {
				return cli.Usage(cmd, "--unary cannot be negative or combined with --rate, --streams or --batch")
			}
			if l.asks < 0 || l.asks > 0 && l.unary > 0 || math.IsNaN(l.asks) || math.IsInf(l.asks, 0) {
				return cli.Usage(cmd, "--asks must be a non-negative number and cannot be combined with --unary")
			}
			return runMeasurements(cmd.Context(), a, t, l)
		},
	}
	t.AddTo(cmd)
	l.addTo(cmd)
	f := cmd.Flags()
	f.DurationVar(&l.driver.For, "for", 10*time.Second, "how long to run")
	f.IntVar(&l.unary, "unary", 0, "use this `number` of unary callers instead of streams")
	f.BoolVar(&t.Multiplex, "multiplex", false, "let unary calls and asks share a stream, as the Go client does")
	f.Uint32Var(&l.probes, "probes", 10_000, "`number` of grains")
	f.Float64Var(&l.asks, "asks", 0, "also send Authorize asks to 10,000 other accounts at this `rate` per second")
	f.Uint64Var(&l.seed, "seed", 0, "random `seed`")
	return cmd
}

func runMeasurements(ctx context.Context, a *cli.App, t *cli.Target, l loadMeasurements) error {
	l.ledger = ledgerOff
	feed := measurements.NewFeed(l.probes, l.seed)
	return prove(ctx, a, t, l.loadShape, proof[measurements.Measurement]{
		what: "load run measurements", kinds: "probe", workload: driver.Measurements(feed),
		recount: func(ctx context.Context, conn grpc.ClientConnInterface, r *driver.Report) (*measurements.Recount, error) {
			return feed.Count(ctx, conn, r.Source)
		},
		asks: driver.AskOptions{Rate: l.asks, First: 100_000, Accounts: 10_000, Terminals: 10_000},
	})
}
