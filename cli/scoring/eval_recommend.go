package scoring

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/eval"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/loadtest/ratings"
)

func evalRecommendCommand(a *cli.App, h *run.Host) *cobra.Command {
	var e evalFlags
	var protocol eval.RecommendProtocol
	cmd := &cobra.Command{
		Use:   "recommend [FILE|-]",
		Short: "Measure recommendations on ratings, views or purchases",
		Long: `Replays views, purchases and high ratings in time order through a temporary node. Before a row is sent, the
user's ten recommendations are checked for its product. A row is tested if its user and product have both appeared
before; if they have appeared together, only with --include-seen. The file is read as by "granary import ratings".

JSON output: verdict, the protocol and counts (replayed, eligible, tested, repeats, ...), comparison (baseline,
difference, interval) and rankings (method, recallAt1, recallAt5, recallAt10, mrrAt10, each with an interval).`,
		Example: `  granary eval recommend ratings.csv --min-rating 5 --report recommend.html
  granary eval recommend orders.csv --set event=purchase --include-seen
  granary eval recommend --seed 1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := cmp.Or(checkRecommendFlags(cmd, protocol), a.RequireKinds(cmd, "user", "product"), e.checkOutputs(a, args))
			if err != nil {
				return err
			}
			protocol.Period = e.period
			return evalRecommend(cmd.Context(), a, h, &e, protocol, args)
		},
	}
	e.addTo(cmd, "the start")
	e.addSeed(cmd)
	e.input.AddRatingFlags(cmd)
	addRecommendFlags(cmd, &protocol)
	return cmd
}

const otherRatings = "use more data, or change --min-rating, --test-from or --test-until"

func addRecommendFlags(cmd *cobra.Command, protocol *eval.RecommendProtocol) {
	f := cmd.Flags()
	f.Float64Var(&protocol.MinRating, "min-rating", 4, "replay only ratings with at least this `number` of stars out of 5")
	f.BoolVar(&protocol.IncludeSeen, "include-seen", false, "also test and recommend products that the user has seen")
	f.IntVar(&protocol.Sample, "sample", 10_000, "test at most this `number` of rows, evenly spaced; 0 for all")
}

func checkRecommendFlags(cmd *cobra.Command, protocol eval.RecommendProtocol) error {
	switch {
	case !(protocol.MinRating >= 0 && protocol.MinRating <= 5):
		return cli.Usage(cmd, "%s: --min-rating must be from 0 to 5 stars", cmd.CommandPath())
	case protocol.Sample < 0:
		return cli.Usage(cmd, "%s: --sample must not be negative", cmd.CommandPath())
	}
	return nil
}

func evalRecommend(ctx context.Context, a *cli.App, h *run.Host, e *evalFlags, protocol eval.RecommendProtocol,
	args []string) error {
	var data eval.Data[dataset.Rating]
	if len(args) == 0 {
		data = eval.GenerateRatings(ratings.Parameters{Seed: e.seed})
	} else {
		set, err := datafile.ReadRatings(ctx, a, args[0], &e.input)
		if err != nil {
			return err
		}
		defer set.Close()
		data.Name, data.Rows = filepath.Base(args[0]), set.All()
	}
	plan, err := eval.PlanRecommend(ctx, data, protocol)
	if err != nil {
		return cmp.Or[error](ctx.Err(), cli.Fail(otherRatings, "eval recommend: %w", err))
	}
	return evaluate(ctx, a, h, recommendShards, e.report, func(ctx context.Context, _ *cli.Target, conn *cli.Conn,
		progress eval.Progress) (evalResult, error) {
		return plan.Run(ctx, conn, progress)
	})
}
