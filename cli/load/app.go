package load

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/appload"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	loadApp = "load run app"
	// settleFeatures is how long entities may take to receive the last events.
	settleFeatures = 30 * time.Second
	// unpacedCallers take turns at full speed. With a rate, up to maxCallers are in flight.
	unpacedCallers = 64
	maxWeight      = 1_000_000
)

// verifiedKeys is the number of keys per entity in the ledger.
var verifiedKeys = map[ledgerMode]int{ledgerFull: 10_000, ledgerSample: 100}

func loadAppCommand(a *cli.App) *cobra.Command {
	t, s, o := &cli.Target{}, loadShape{}, appFlags{}
	cmd := &cobra.Command{
		Use:   "app APP",
		Short: "Send events to an app, verify its features, or find its capacity",
		Long: `Sends events of every type that APP declares, with keys and ids that are unique to the run. They stay in
the app. Labels name earlier events, and ranked events get their lists. The result counts degraded decisions, and lists
the work of real traffic that the run left out. --reads reads features.

Afterwards it recomputes the features of a sample of keys by brute force, and exits 1 if a value is wrong.

--from replays your own files instead, with new ids and times, and reads them as "granary import app" does.
--find-capacity repeats the run at several rates, and reports the highest that meets --fail-if. Its default conditions
are ` + strings.Join(defaultGate, ", ") + `. It exits 4 if no rate passes. Neither verifies features.

JSON output: load, settings and cluster as for "granary load run transactions", features (keys, values, events,
approximate, wrong, seconds, findings, skipped), traffic (events, catalogue, decisions, degraded, incomplete, untrained,
unavailable, lists, empty_lists, references, unmatched, left_out) and capacity (events_per_second, limit, trials,
decisions_per_second).`,
		Example: `  granary load run app payments --rate 2000 --reads 0.5
  granary load run app payments --cardinality shop=100 --hot shop=0.5 --late 0.1 --duplicates 0.01
  granary load run app cards --single --rate 500 --mix payment=99,chargeback=1 --fail-if 'degraded>0'
  granary load run app cards --single --from payment=march.csv --find-capacity --report capacity.html`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.Usage(cmd, "%s requires the name of one app", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.driver.For <= 0 || s.driver.WarmUp < 0 {
				return cli.Usage(cmd, "--for must be positive, and --warm-up must not be negative")
			}
			if err := cmp.Or(o.check(), o.checkReplay(cmd, &s), o.checkSingle(cmd, t, &s)); err != nil {
				return cli.Usage(cmd, "%w", err)
			}
			return runApp(cmd, a, t, s, o, args[0])
		},
	}
	t.AddTo(cmd)
	s.addTo(cmd)
	s.addLedger(cmd)
	f := cmd.Flags()
	f.Lookup("ledger").Usage = "verification `mode`: full (10000 keys per entity), sample (100) or off"
	f.DurationVar(&s.driver.For, "for", 10*time.Second, "how long to run")
	f.DurationVar(&s.driver.WarmUp, "warm-up", 0, "unmeasured load before the run")
	f.Uint64Var(&o.Seed, "seed", 0, "random `seed`")
	f.IntVar(&o.Keys, "keys", 10_000, "`number` of values of each key field")
	f.StringSliceVar(&o.cardinality, "cardinality", nil, "number of values of a field, as `FIELD=N`; repeatable")
	f.Float64Var(&o.Skew, "skew", 0, "Zipf `exponent` of the keys, above 1 (default: uniform)")
	f.StringSliceVar(&o.hot, "hot", nil, "fraction of events with one value of a field, as `FIELD=FRACTION`; repeatable")
	f.Float64Var(&o.Absent, "absent", 0.02, "`fraction` of fields that are left out")
	f.Float64Var(&o.Duplicates, "duplicates", 0, "`fraction` of events that repeat an earlier one with an id")
	f.Float64Var(&o.Late, "late", 0, "`fraction` of events that are late by up to twice a window")
	f.StringSliceVar(&o.mix, "mix", nil, "send only these types of event, with weights as `NAME=VALUE`; comma-separated")
	f.BoolVar(&o.single, "single", false, "send each event in a call of its own instead of streams")
	f.BoolVar(&o.overHTTP, "http", false, "make single calls with JSON over HTTP instead of gRPC")
	f.IntVar(&o.callers, "callers", 0, "highest `number` of single calls in flight (default 10000, or 64 at --rate max)")
	f.DurationVar(&o.deadline, "deadline", 5*time.Second, "how long a single call waits for its answer")
	f.BoolVar(&s.search, "find-capacity", false, "search for the highest rate that meets --fail-if, starting at --rate")
	f.StringArrayVar(&o.replay.from, "from", nil, "replay this `file`, given as FILE or EVENT=FILE; repeatable")
	files := &cobra.Command{}
	o.replay.file.AddTo(a, files, &o.replay.input)
	files.Flags().VisitAll(func(flag *pflag.Flag) { o.replay.names = append(o.replay.names, flag.Name) })
	f.AddFlagSet(files.Flags())
	return cmd
}

func runApp(cmd *cobra.Command, a *cli.App, t *cli.Target, s loadShape, o appFlags, name string) error {
	ctx := cmd.Context()
	app, err := activeApp(ctx, t, loadApp, name)
	if err != nil {
		return err
	}
	o.Replay, err = o.replay.read(ctx, a, app)
	if err != nil {
		return err
	}
	o.Run, o.Verify, o.Timeout = rand.Uint32(), verifiedKeys[s.ledger], t.Timeout
	feed, err := appload.NewFeed(app.Active.Spec, o.Options)
	if err != nil {
		return cli.Usage(cmd, "%s: %w", loadApp, err)
	}
	s.settings["app"] = fmt.Sprintf("%s sha256:%.6x", name, sha256.Sum256([]byte(app.Active.Source)))
	p := proof[*appload.Event]{
		what: loadApp, workload: feed.Workload(), ready: feed.LoadCatalogues, traffic: feed.TakeTraffic,
		stopIfRefused: true,
		features: func(ctx context.Context, conn grpc.ClientConnInterface) (*appload.Report, error) {
			live := a.NewLiveLine()
			defer live.Clear()
			return feed.Verify(ctx, conn, settleFeatures, func(keys int) {
				live.Show("verifying: " + cli.Plural(keys, "key") + " read")
			})
		},
	}
	switch {
	case o.overHTTP:
		overHTTP := appload.NewHTTP(t.Addresses, s.driver.Window)
		defer overHTTP.Close()
		p.workload = feed.SingleCalls(o.deadline, overHTTP)
	case o.single:
		t.Multiplex = true // as the Go client does
		p.workload, p.connections = feed.SingleCalls(o.deadline, nil), max(4, s.driver.Window/callersPerConnection)
	}
	return prove(ctx, a, t, s, p)
}

func activeApp(ctx context.Context, t *cli.Target, what, name string) (*appv1.App, error) {
	conns, err := t.DialSeveral(ctx, what, 1, (*cli.Target).DialCluster)
	if err != nil {
		return nil, err
	}
	defer cli.CloseAll(conns)
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	res, err := appv1.NewAppServiceClient(conns[0]).GetApp(ctx, &appv1.GetAppRequest{App: name})
	if err != nil {
		return nil, conns[0].Failure(what, err)
	} else if res.GetApp().GetActive() == nil {
		return nil, cli.Fail("granary app ls", "%s: the app %s is being deleted", what, name)
	}
	return res.App, nil
}

func trafficFigures(t *appload.Traffic) []cli.Figure {
	var sent uint64
	for _, n := range t.Events {
		sent += n
	}
	figures := []cli.Figure{{"events", cli.Count(sent) + cli.Listed(t.Events)}}
	if t.Catalogue > 0 {
		figures = append(figures, cli.Figure{"catalogue", cli.Plural(t.Catalogue, "record") + " before the run"})
	}
	if t.Decisions > 0 {
		figures = append(figures, cli.Figure{"decisions", fmt.Sprintf("%s, with %s incomplete and %s degraded%s",
			cli.Count(t.Decisions), cli.Count(t.Incomplete), cli.Count(t.Degraded), cli.Plain(cli.Listed(t.Unavailable)))})
	}
	if t.References > 0 {
		figures = append(figures, cli.Figure{"labels", fmt.Sprintf("%s of %s named an event of the run",
			cli.Count(t.References-t.Unmatched), cli.Count(t.References))})
	}
	for _, text := range t.LeftOut {
		figures = append(figures, cli.Figure{"left out", cli.Plain(text)})
	}
	return figures
}

func featureFigures(r *appload.Report) []cli.Figure {
	figures := []cli.Figure{
		{"", ""},
		{"ledger", fmt.Sprintf("%s of %s with %s, read back in %.1f s", cli.Plural(r.Values, "value"),
			cli.Plural(r.Keys, "key"), cli.Plural(r.Events, "event"), r.Seconds)},
		{"approximate", cli.Count(r.Approximate)},
		{"wrong", cli.Count(r.Wrong)},
	}
	for _, reason := range r.Skipped {
		figures = append(figures, cli.Figure{"skipped", cli.Plain(reason)})
	}
	return figures
}

func showFeatureFindings(a *cli.App, r *appload.Report) (err error) {
	for _, finding := range r.Findings {
		fmt.Fprintf(a.Out, "  %s\n", cli.Plain(finding))
	}
	if r.Wrong == 0 && r.Values > 0 {
		_, err = fmt.Fprintln(a.Out, a.Screen.Out.Green("verified: the features match the acknowledged events"))
	}
	return err
}
