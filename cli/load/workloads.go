package load

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/queue"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/loadtest/templated"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func ratingsCommand(a *cli.App) *cobra.Command {
	r := newRun(a, "check that granary kind ls lists user and product", &cobra.Command{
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
	})
	var input datafile.Flags
	var p ratings.Parameters
	f := r.addStreams(0)
	r.addLedger()
	input.AddRatingFlags(r.cmd)
	f.Lookup("for").Usage = "maximum run time (default: until the last rating)"
	from := f.String("from", "", "input `file`, as for granary import (default: synthetic data)")
	holdOut := f.Bool("hold-out", false, "measure recommendation quality on held-out ratings")
	f.IntVar(&p.Users, "users", 610, "`number` of generated users")
	f.IntVar(&p.Products, "products", 9724, "`number` of generated products")
	f.IntVar(&p.Ratings, "ratings", 100836, "`number` of generated ratings, at least 20 per user")
	r.open = func(ctx context.Context, _ []string) (loadtest.Workload, error) {
		if *holdOut && r.given("for") != "" {
			return nil, r.usage("--hold-out needs a complete run and cannot be combined with --for")
		}
		p.Seed = r.seed
		all, err := readRatings(ctx, a, *from, &input, p)
		if *holdOut {
			return loadtest.HoldOut(all), err
		}
		return loadtest.Ratings(all), err
	}
	return r.cmd
}

// readRatings generates them if there is no file.
func readRatings(ctx context.Context, a *cli.App, from string, input *datafile.Flags, p ratings.Parameters,
) ([]ratings.Rating, error) {
	if from != "" {
		set, err := datafile.ReadRatings(ctx, a, from, input)
		if err != nil {
			return nil, err
		}
		return ratings.FromSet(set)
	}
	if err := p.Check(); err != nil {
		return nil, cli.Fail("granary load run ratings --help", "load run ratings: %w", err)
	}
	return ratings.Generate(p), nil
}

func measurementsCommand(a *cli.App) *cobra.Command {
	r := newRun(a, "check that granary kind ls lists probe", &cobra.Command{
		Use:   "measurements",
		Short: "Send minimal events to measure runtime overhead",
		Long: `Sends the workload of "granary load baseline" to grains that only count and sum. The difference
between the two results is the cost of ordering, journaling, deduplication and recovery. Exits 1 if the grains'
counts do not match the acknowledged events.

JSON output: load and asks as for "granary load run transactions", and recount (probes, measured).`,
		Example: `  granary load run measurements --for 10s
  granary load run measurements --rate 20000 --asks 1000 --for 1m`,
		Args: cli.NoArgs,
	})
	probes := r.addStreams(10*time.Second).Uint32("probes", 10_000, "`number` of grains")
	r.addCalls()
	r.open = func(context.Context, []string) (loadtest.Workload, error) {
		if *probes < 1 {
			return nil, r.usage("--probes must be positive")
		}
		return loadtest.Measurements(measurements.NewFeed(*probes, r.seed)), nil
	}
	return r.cmd
}

func templateCommand(a *cli.App) *cobra.Command {
	const maxTemplateBytes = 4 << 20
	r := newRun(a, "compare the template with: granary kind show KIND", &cobra.Command{
		Use:   "template FILE",
		Short: "Send events of any kind from a template",
		Long: `Sends events rendered from FILE, a Go text/template of one JSON event as for "granary publish". It needs
subject, type and data; the run sets id and source. - reads the template from standard input.

Generators: seq, run, int MIN MAX, float MIN MAX, normal MEAN DEVIATION, zipf COUNT SKEW, pick A B..., chance P,
text LENGTH, uuid and now. All but run and now repeat with the same --seed.

Afterwards it reads the grains' histories, and exits 1 if an event is missing, duplicated or reordered.

JSON output: as for "granary load run transactions", with grains instead of accounts and merchants.`,
		Example: `  echo '{"subject": "account/{{zipf 1000 1.1}}", "type": "Charged", "data":
    {"transactionId": "{{run}}-{{seq}}", "merchant": "7", "amountCents": {{int 1 9999}}}}' > charge.json
  granary load run template charge.json --rate 2000 --reads 0.5`,
		Args: cli.ExactArgs(1, "one template file"),
	})
	r.addStreams(10 * time.Second)
	r.addLedger()
	r.open = func(_ context.Context, args []string) (loadtest.Workload, error) {
		text, err := readText(a, args[0], maxTemplateBytes)
		if err != nil {
			return nil, r.usage("%s: %w", r.name, err)
		}
		id := driver.NewRunID()
		feed, err := templated.New(filepath.Base(args[0]), string(text), id, r.seed)
		if err != nil {
			return nil, r.usage("%s: %w", r.name, err)
		}
		r.Source, r.Settings["template"] = "loadtest/"+id, fmt.Sprintf("sha256:%.6x", sha256.Sum256(text))
		return loadtest.Template(feed), nil
	}
	return r.cmd
}

func queueCommand(a *cli.App) *cobra.Command {
	r := newRun(a, "granary status", &cobra.Command{
		Use:   "queue",
		Short: "Publish, consume and acknowledge messages",
		Long: `Runs producers and consumers on a temporary topic. A ledger checks that no message is lost, altered,
stored twice, redelivered after a confirmed acknowledgement or out of key order, and the command exits 1 if one
is. The rate covers the time until the last acknowledgement. Ctrl-C stops publishing; a second one exits.

JSON output: topic, published, acked, redelivered, restarts, seconds, publish_seconds, messages_per_second, p50_ms,
p99_ms, found, violations.`,
		Example: `  granary load run queue --for 10s
  granary load run queue --messages 1000000 --backlog
  granary load run queue --rate 5000 --batch 50 --churn 0.1`,
		Args: cli.NoArgs,
	})
	o := queue.Options{Mode: messagingv1.Mode_MODE_KEY_SHARED}
	f := r.cmd.Flags()
	f.DurationVar(&r.For, "for", 10*time.Second, "how long to publish")
	f.IntVar(&o.Messages, "messages", 0, "publish this `number` of messages instead")
	rate := f.Int("rate", 0, "`number` of messages per second (default: as many as possible)")
	f.IntVar(&r.Streams, "producers", 4, "`number` of producers")
	f.IntVar(&o.Consumers, "consumers", 4, "`number` of consumers")
	f.IntVar(&o.Keys, "keys", 10_000, "`number` of keys")
	f.IntVar(&r.Batch, "batch", 1000, "`number` of messages per call")
	f.IntVar(&o.Size, "size", 128, "`number` of bytes per payload")
	f.Var(cli.EnumFlag(&o.Mode, cli.SubscriptionModes), "mode", "`mode`: failover, shared or key-shared")
	f.BoolVar(&o.Backlog, "backlog", false, "publish everything before consuming")
	f.Float64Var(&o.Churn, "churn", 0, "`fraction` of batches in which a consumer nacks or disconnects")
	r.open = func(context.Context, []string) (loadtest.Workload, error) {
		if o.Messages > 0 && r.given("for") == "" {
			r.For = 0
		}
		r.Rate, r.connections = float64(*rate), o.Consumers
		o.Options = r.Options.Options
		if err := o.Check(); err != nil {
			return nil, r.usage("%s: %w", r.name, err)
		}
		return loadtest.Queue(o), nil
	}
	return r.cmd
}

func probeCommand(a *cli.App) *cobra.Command {
	r := newRun(a, "check the cluster with: granary status", &cobra.Command{
		Use:   "probe",
		Short: "Check linearizability and exactly-once delivery",
		Long: `Runs concurrent clients that append to, transfer between and read grains of kind probe. Half use
streams and half unary calls; all retry through node restarts.

A history checker then looks for lost, duplicated or reordered events, stale reads, wrong totals and states that
differ from replay. On a violation, it prints the grain's operations and exits 1. Ctrl-C skips to the check; a
second one exits.

JSON output: run, seed, seconds, judge_seconds, operations, ok, failed, unknown, contended, known, resent,
reconnects, refusals, latency, grains, values, received, second_opinions, found, violations, story.`,
		Example: `  granary load run probe --for 10s
  granary load run probe --for 10m --clients 32 --seed 7 -o json`,
		Args: cli.NoArgs,
	})
	var o crowd.Options
	f := r.cmd.Flags()
	f.DurationVar(&r.For, "for", time.Minute, "how long to run")
	f.IntVar(&o.Clients, "clients", 12, "`number` of clients")
	f.IntVar(&o.Grains, "grains", 64, "`number` of grains in use at a time, in addition to 4 contended ones")
	f.DurationVar(&o.Pause, "pause", 0, "mean delay between a client's operations")
	f.Uint64Var(&o.Seed, "seed", 0, "random `seed`; 0 picks one")
	r.open = func(context.Context, []string) (loadtest.Workload, error) {
		if o.Clients < 1 || o.Grains < 1 || o.Pause < 0 {
			return nil, r.usage("--clients and --grains must be positive, and --pause must not be negative")
		}
		if o.Seed == 0 {
			o.Seed = rand.Uint64N(1e9) + 1
		}
		r.connections, r.dial = o.Clients, (*cli.Target).Dial
		return loadtest.Probe(o), nil
	}
	return r.cmd
}
