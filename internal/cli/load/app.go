package load

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/appload"
	"github.com/granary-dev/granary/internal/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	loadApp = "load run app"
	// settleFeatures is how long entities may take to receive the last events.
	settleFeatures = 30 * time.Second
)

// verifiedKeys is the number of keys per entity in the ledger.
var verifiedKeys = map[ledgerMode]int{ledgerFull: 10_000, ledgerSample: 100}

// appFlags are the flags that shape an app's events.
type appFlags struct {
	appload.Options
	cardinality, hot []string
}

func loadAppCommand(a *cli.App) *cobra.Command {
	t, s, o := &cli.Target{}, loadShape{}, appFlags{}
	cmd := &cobra.Command{
		Use:   "app APP",
		Short: "Send generated events to an app and verify its features",
		Long: `Sends events of every type that APP declares, with keys and ids that are unique to the run. They stay in
the app. Ranked events get their lists, and some labels name the returned items. --reads reads features.

Afterwards it recomputes the features of a sample of keys by brute force, and exits 1 if a value is wrong.

JSON output: load, settings and cluster as for "granary load run transactions", and features (keys, values,
events, approximate, wrong, seconds, findings, skipped).`,
		Example: `  granary load run app payments --rate 2000 --reads 0.5
  granary load run app payments --cardinality shop=100 --hot shop=0.5 --late 0.1 --duplicates 0.01`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.Usage(cmd, "%s requires the name of one app", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.driver.For <= 0 || s.driver.WarmUp < 0 {
				return cli.Usage(cmd, "--for must be positive, and --warm-up must not be negative")
			} else if err := o.check(); err != nil {
				return cli.Usage(cmd, "%w", err)
			}
			version, err := activeVersion(cmd.Context(), t, loadApp, args[0])
			if err != nil {
				return err
			}
			o.Run, o.Verify = rand.Uint32(), verifiedKeys[s.ledger]
			feed, err := appload.NewFeed(version.Spec, o.Options)
			if err != nil {
				return cli.Usage(cmd, "%s: %w", loadApp, err)
			}
			s.settings["app"] = fmt.Sprintf("%s sha256:%.6x", args[0], sha256.Sum256([]byte(version.Source)))
			return prove(cmd.Context(), a, t, s, proof[*appload.Event]{
				what: loadApp, workload: feed.Workload(), stopIfRefused: true,
				features: func(ctx context.Context, conn grpc.ClientConnInterface) (*appload.Report, error) {
					live := a.NewLiveLine()
					defer live.Clear()
					return feed.Verify(ctx, conn, settleFeatures, func(keys int) {
						live.Show("verifying: " + cli.Plural(keys, "key") + " read")
					})
				},
			})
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
	return cmd
}

func (o *appFlags) check() error {
	isCount := func(n int) bool { return n >= 1 && n <= appload.MaxCardinality }
	isFraction := func(x float64) bool { return x >= 0 && x <= 1 }
	switch {
	case !isCount(o.Keys):
		return fmt.Errorf("--keys must be from 1 to %d", appload.MaxCardinality)
	case o.Skew != 0 && !(o.Skew > 1) || math.IsInf(o.Skew, 0):
		return errors.New("--skew must be above 1, such as 1.1")
	case !isFraction(o.Absent) || !isFraction(o.Duplicates) || !isFraction(o.Late):
		return errors.New("--absent, --duplicates and --late must be fractions from 0 to 1")
	}
	o.Cardinality, o.Hot = map[string]int{}, map[string]float64{}
	for _, text := range o.cardinality {
		name, value, _ := strings.Cut(text, "=")
		n, err := strconv.Atoi(value)
		if o.Cardinality[name] = n; err != nil || !isCount(n) {
			return fmt.Errorf("--cardinality %q: want FIELD=N, with N from 1 to %d", text, appload.MaxCardinality)
		}
	}
	for _, text := range o.hot {
		name, value, _ := strings.Cut(text, "=")
		x, err := strconv.ParseFloat(value, 64)
		if o.Hot[name] = x; err != nil || !isFraction(x) {
			return fmt.Errorf("--hot %q: want FIELD=FRACTION, with a fraction from 0 to 1", text)
		}
	}
	return nil
}

func activeVersion(ctx context.Context, t *cli.Target, what, name string) (*appv1.AppVersion, error) {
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
	return res.App.Active, nil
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
