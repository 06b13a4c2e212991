package load

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/ratings"
)

// loadRatings holds the flags of `granary load run ratings`.
type loadRatings struct {
	loadShape
	holdOut    bool
	parameters ratings.Parameters
}

func loadRatingsCommand(a *cli.App) *cobra.Command {
	t, l := &cli.Target{}, loadRatings{}
	cmd := &cobra.Command{
		Use:   "ratings",
		Short: "Send product ratings and verify them",
		Long: `Streams ratings in time order to users, which forward them to products to build recommendations. The
ratings are synthetic unless --from names a file. Verification works as in "granary load run
transactions".

--hold-out withholds each user's last rating of four stars or more, and reports how often that product is among
the user's top 10 recommendations, compared with the 10 most popular unseen products. The users must have no
records yet.

JSON output: load and ledger as for transactions, with users and products instead of accounts and merchants.
--hold-out adds quality (users, hits, popular_hits, hits_by_chance, empty).`,
		Example: `  granary load run ratings --hold-out
  granary load run ratings --rate 5000 --for 10s --ledger sample`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if l.holdOut && cmd.Flags().Changed("for") {
				return cli.Usage(cmd, "--hold-out needs a complete run and cannot be combined with --for")
			}
			return runRatings(cmd.Context(), a, t, l)
		},
	}
	t.AddTo(cmd)
	l.addTo(cmd)
	l.addLedger(cmd)
	l.input.AddRatingFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&l.from, "from", "", "input `file`, as for granary import (default: synthetic data)")
	f.DurationVar(&l.driver.For, "for", 0, "maximum run time (default: until the last rating)")
	f.BoolVar(&l.holdOut, "hold-out", false, "measure recommendation quality on held-out ratings")
	f.IntVar(&l.parameters.Users, "users", 610, "`number` of generated users")
	f.IntVar(&l.parameters.Products, "products", 9724, "`number` of generated products")
	f.IntVar(&l.parameters.Ratings, "ratings", 100836, "`number` of generated ratings, at least 20 per user")
	f.Uint64Var(&l.parameters.Seed, "seed", 0, "random `seed`")
	return cmd
}

func runRatings(ctx context.Context, a *cli.App, t *cli.Target, l loadRatings) error {
	all, err := l.ratings(ctx, a)
	if err != nil {
		return err
	}
	p := proof[ratings.Rating]{what: "load run ratings", kinds: "user and product", check: ledger.CheckRatings}
	if l.holdOut {
		split := ratings.HoldOut(all)
		all = split.Rest
		p.ready = func(ctx context.Context, conn grpc.ClientConnInterface) error {
			user, records, err := ratings.Touched(ctx, conn, split.Users())
			if records > 0 {
				return cli.Fail("start an empty node with: granary dev",
					"load run ratings: user/%d already has %s, but --hold-out requires users without history",
					user, cli.Plural(records, "record"))
			}
			return err
		}
		p.judge = func(ctx context.Context, conn grpc.ClientConnInterface) (*ratings.Quality, error) {
			next, err := ratings.Foretold(ctx, conn, split.Users())
			if err != nil {
				return nil, err
			}
			q := split.Judge(next)
			return &q, nil
		}
	}
	p.workload = driver.Ratings(ratings.NewFeed(all))
	return prove(ctx, a, t, l.loadShape, p)
}

// ratings opens or generates what is sent.
func (l *loadRatings) ratings(ctx context.Context, a *cli.App) ([]ratings.Rating, error) {
	if l.from != "" {
		set, err := datafile.ReadRatings(ctx, a, l.from, &l.input)
		if err != nil {
			return nil, err
		}
		return ratings.FromSet(set)
	}
	if err := l.parameters.Check(); err != nil {
		return nil, cli.Fail("granary load run ratings --help", "load run ratings: %w", err)
	}
	return ratings.Generate(l.parameters), nil
}

// qualityFigures are the lines of what was foretold.
func qualityFigures(q *ratings.Quality) []cli.Figure {
	share := func(hits float64) string {
		if q.Users == 0 {
			return "none"
		}
		return fmt.Sprintf("%.1f %%", 100*hits/float64(q.Users))
	}
	return []cli.Figure{
		{"", ""},
		{"held out", fmt.Sprintf("the last liked product of %s", cli.Plural(q.Users, "user"))},
		{"recommended", fmt.Sprintf("%s (%s) in the top %d", cli.Count(q.Hits), share(float64(q.Hits)), ratings.TopN)},
		{"popular", fmt.Sprintf("%s (%s) in the %d most liked", cli.Count(q.PopularHits), share(float64(q.PopularHits)),
			ratings.TopN)},
		{"by chance", share(q.ByChance)},
		{"no list", cli.Plural(q.Empty, "user") + " without recommendations"},
	}
}
