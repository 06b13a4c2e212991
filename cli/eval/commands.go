package eval

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/run"
)

// Command is `granary eval`.
func Command(a *cli.App, h *run.Host) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "eval",
		Short: "Measure an app, fraud detection or recommendations on your data",
		Long: `Replays a file locally and prints quality metrics beside simple baselines. No running cluster is needed or
changed. Files are read as by "granary import".`,
		Example: `  granary eval app app.yaml payments.csv
  granary eval fraud transactions.csv --report fraud.html
  granary eval recommend ratings.csv`,
	}, appCommand(newRunner(a, h)), fraudCommand(newRunner(a, h)), recommendCommand(newRunner(a, h)))
}

func fraudCommand(r *runner) *cobra.Command {
	d, builtIn := &detection{runner: r}, &builtInDetector{}
	cmd := &cobra.Command{
		Use:   "fraud [FILE|-]",
		Short: "Measure fraud decisions on labelled transactions",
		Long: `Replays transactions in time order through a temporary node, and their fraud labels after a delay. Each
tested charge is first sent as Authorize and ranked by the probability in the reply. No label reaches the node before
a decision that precedes it. The file is read as by "granary import transactions" and needs the field fraud.

The report opens with a conclusion. It then has the metrics with 95% intervals, the frauds caught and the genuine
charges refused at each threshold, and the calibration of the probabilities.

JSON output: verdict, the protocol and counts (tested, frauds, degraded, ...), comparison, rankings (method,
averagePrecision, auc, cardPrecisionAt100), detections (method, flagged, caught, precision, recall, refused, money),
thresholds and calibration. A metric's interval is the member with the suffix Interval. With --closed-loop,
closedLoop has the same figures for the second replay, on which the conclusion is then based.`,
		Example: `  granary eval fraud transactions.csv --report fraud.html
  granary eval fraud transactions.csv --labels frauds --policy policy.yaml
  granary eval fraud transactions.csv --scores scores.csv
  granary eval fraud --seed 1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if builtIn.days < 1 || builtIn.days > 1000 || cmd.Flags().Changed("days") && len(args) > 0 {
				return usage(cmd, "--days must be from 1 to 1000, and needs --seed")
			}
			err := cmp.Or(d.parseFlags(cmd), r.app.RequireKinds(cmd, "account", "merchant"),
				r.check(cmd, append(args, builtIn.policyFile), d.scoresFile))
			if err != nil {
				return err
			}
			return builtIn.run(cmd.Context(), d, args)
		},
	}
	r.addFlags(cmd, "the last 20%")
	r.addSeed(cmd)
	r.input.AddTransactionFlags(cmd)
	d.addFlags(cmd, "charge", "accounts")
	f := cmd.Flags()
	f.StringVar(&builtIn.policyFile, "policy", "", "apply this fraud policy `file` first")
	f.BoolVar(&builtIn.closedLoop, "closed-loop", false,
		"replay a second time, in which declined charges do not take place")
	f.IntVar(&builtIn.days, "days", 40, "with --seed, the `number` of days to simulate from 2018-04-01")
	return cmd
}

func recommendCommand(r *runner) *cobra.Command {
	k := &ranking{runner: r}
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
			err := cmp.Or(k.checkFlags(cmd), r.app.RequireKinds(cmd, "user", "product"), r.check(cmd, args))
			if err != nil {
				return err
			}
			return new(builtInRecommender).run(cmd.Context(), k, args)
		},
	}
	r.addFlags(cmd, "the start")
	r.addSeed(cmd)
	r.input.AddRatingFlags(cmd)
	k.addFlags(cmd)
	return cmd
}

// appFlags select the part of an app to measure, and describe its files. An empty name stands for the only event or
// ranking, or the first variant.
type appFlags struct {
	datafile.AppFlags
	event, rank, variant, catalog string
}

func appCommand(r *runner) *cobra.Command {
	d, k, flags := &detection{runner: r}, &ranking{runner: r}, &appFlags{}
	cmd := &cobra.Command{
		Use:   "app SPEC FILE",
		Short: "Measure an app's decisions or rankings on past events",
		Long: `Decides on the rows of a file in time order as the app in SPEC would, and gives it each row's label after a
delay. It needs no node. The file is read as by "granary import app". The label's column is never passed as a field.

The report and the JSON output are those of "granary eval fraud". The rankings have the app's model first, then its
other models and the baselines. The detections have each outcome and rule. The conclusion and the JSON member
closedLoop are of a second run, in which the tested events that the app stops get no label.

A ranking is measured on views, purchases or ratings, with the protocol, flags and output of "granary eval
recommend". The figures are for one variant. The JSON member app names it, and has those of new items.`,
		Example: `  granary eval app app.yaml payments.csv --report app.html
  granary eval app app.yaml logins.csv --label takeover --label-delay 1d
  granary eval app store.yaml views.csv --catalog products.csv --variant learnt`,
		Args: cli.ExactArgs(2, "an app file, and a data file or - for standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "-" && args[1] == "-" {
				return usage(cmd, "only one of SPEC and FILE can be standard input")
			}
			err := cmp.Or(d.parseFlags(cmd), k.checkFlags(cmd), r.check(cmd, append(args, flags.catalog), d.scoresFile))
			if err != nil {
				return err
			}
			file, err := appcli.ReadFile(r.app, args[0])
			if err != nil {
				return err
			}
			ranks := flags.rank != "" || len(file.Spec.Rank) > 0 && len(file.Spec.Decide) == 0
			if err := refuseForeignFlags(cmd, ranks); err != nil {
				return err
			}
			for _, event := range file.Spec.Events {
				if event.Timer != nil {
					fmt.Fprintf(r.app.Err, "warning: an evaluation fires no timers, so it has no %s events\n", event.Name)
				}
			}
			if ranks {
				return runAppRanking(cmd.Context(), k, file, flags, args[1])
			}
			return runAppDetection(cmd.Context(), d, file, flags, args[1])
		},
	}
	r.addFlags(cmd, "the last 20%, or all for a ranking")
	r.input.AddScaleFlag(cmd)
	flags.AddTo(r.app, cmd, &r.input)
	d.addFlags(cmd, "event", "keys")
	k.addFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.event, "event", "", "`type` of the rows (default: the only one that fits)")
	f.StringVar(&flags.rank, "rank", "",
		"`name` of the ranking to measure (default: the only one, if no event is decided)")
	f.StringVar(&flags.variant, "variant", "", "`name` of the ranking's variant to measure (default: the first)")
	f.StringVar(&flags.catalog, "catalog", "", "`file` with the items of a ranking")
	return cmd
}

// refuseForeignFlags fails if `eval app` has a flag of the other evaluation.
func refuseForeignFlags(cmd *cobra.Command, ranks bool) error {
	foreign := []string{"variant", "catalog", "min-rating", "include-seen", "sample", "scale"}
	subject := "a ranking; choose one with --rank"
	if ranks {
		foreign, subject = []string{"label", "labels", "label-delay", "exclude-known-from", "scores"}, "decisions"
	}
	if i := slices.IndexFunc(foreign, cmd.Flags().Changed); i >= 0 {
		return usage(cmd, "--"+foreign[i]+" applies only to "+subject)
	}
	return nil
}
