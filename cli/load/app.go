package load

import (
	"cmp"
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
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/appload"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	loadApp = "load run app"
	// unpacedCallers take turns at full speed. With a rate, up to maxCallers are in flight.
	unpacedCallers = 64
	maxWeight      = 1_000_000
)

// verifiedKeys is the number of keys per entity in the ledger.
var verifiedKeys = map[loadtest.Verification]int{loadtest.VerifyAll: 10_000, loadtest.VerifySample: 100}

// appRun is `granary load run app`.
type appRun struct {
	*run
	events                appload.Options
	cardinality, hot, mix []string
	replay                replayFlags
	single, overHTTP      bool
}

func appCommand(a *cli.App) *cobra.Command {
	r := &appRun{}
	r.run = newRun(a, "granary status", &cobra.Command{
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
		Args: cli.ExactArgs(1, "the name of one app"),
	})
	f := r.addStreams(10 * time.Second)
	r.addLedger()
	f.Lookup("ledger").Usage = "verification `mode`: full (10000 keys per entity), sample (100) or off"
	f.IntVar(&r.events.Keys, "keys", 10_000, "`number` of values of each key field")
	f.StringSliceVar(&r.cardinality, "cardinality", nil, "number of values of a field, as `FIELD=N`; repeatable")
	f.Float64Var(&r.events.Skew, "skew", 0, "Zipf `exponent` of the keys, above 1 (default: uniform)")
	f.StringSliceVar(&r.hot, "hot", nil, "fraction of events with one value of a field, as `FIELD=FRACTION`; repeatable")
	f.Float64Var(&r.events.Absent, "absent", 0.02, "`fraction` of fields that are left out")
	f.Float64Var(&r.events.Duplicates, "duplicates", 0, "`fraction` of events that repeat an earlier one with an id")
	f.Float64Var(&r.events.Late, "late", 0, "`fraction` of events that are late by up to twice a window")
	f.StringSliceVar(&r.mix, "mix", nil, "send only these types of event, with weights as `NAME=VALUE`; comma-separated")
	f.BoolVar(&r.single, "single", false, "send each event in a call of its own instead of streams")
	f.BoolVar(&r.overHTTP, "http", false, "make single calls with JSON over HTTP instead of gRPC")
	f.IntVar(&r.Callers, "callers", 0, "highest `number` of single calls in flight (default 10000, or 64 at --rate max)")
	f.DurationVar(&r.events.Deadline, "deadline", 5*time.Second, "how long a single call waits for its answer")
	f.BoolVar(&r.FindCapacity, "find-capacity", false,
		"search for the highest rate that meets --fail-if, starting at --rate")
	f.StringArrayVar(&r.replay.from, "from", nil, "replay this `file`, given as FILE or EVENT=FILE; repeatable")
	files := &cobra.Command{}
	r.replay.file.AddTo(a, files, &r.replay.input)
	files.Flags().VisitAll(func(flag *pflag.Flag) { r.replay.names = append(r.replay.names, flag.Name) })
	f.AddFlagSet(files.Flags())
	r.open = r.workload
	return r.cmd
}

func (r *appRun) workload(ctx context.Context, args []string) (loadtest.Workload, error) {
	if err := cmp.Or(r.checkEvents(), r.checkReplay(), r.checkSingle()); err != nil {
		return nil, r.usage("%w", err)
	}
	app, err := r.activeApp(ctx, args[0])
	if err != nil {
		return nil, err
	}
	o := r.events
	o.Replay, err = r.replay.read(ctx, r.app, app)
	if err != nil {
		return nil, err
	}
	o.Run, o.Seed, o.Verify, o.Timeout = rand.Uint32(), r.seed, verifiedKeys[r.Verification], r.target.Timeout
	if r.overHTTP {
		o.HTTP = appload.NewHTTP(r.target.Addresses, r.Callers)
		r.release = o.HTTP.Close
	} else if r.single {
		r.target.Multiplex = true // as the Go client does
	}
	feed, err := appload.NewFeed(app.Active.Spec, o)
	if err != nil {
		return nil, r.usage("%s: %w", r.name, err)
	}
	r.Settings["app"] = fmt.Sprintf("%s sha256:%.6x", args[0], sha256.Sum256([]byte(app.Active.Source)))
	return loadtest.App(feed), nil
}

func (r *run) activeApp(ctx context.Context, name string) (*appv1.App, error) {
	conns, err := r.target.DialSeveral(ctx, r.name, 1, r.dial)
	if err != nil {
		return nil, err
	}
	defer cli.CloseAll(conns)
	res, err := appv1.NewAppServiceClient(conns[0].Call(r.name)).GetApp(ctx, &appv1.GetAppRequest{App: name})
	if err == nil && res.GetApp().GetActive() == nil {
		return nil, cli.Fail("granary app ls", "%s: the app %s is being deleted", r.name, name)
	}
	return res.GetApp(), err
}

// checkSingle validates the flags of single calls, and sets their number.
func (r *appRun) checkSingle() error {
	if !r.single && !r.overHTTP {
		if flag := r.given("callers", "deadline"); flag != "" {
			return fmt.Errorf("%s requires --single", flag)
		}
		r.omit("callers", "deadline")
		return nil
	}
	switch given := r.given("callers") != ""; {
	case r.given("streams", "batch") != "" || r.Profile.HasBatchSize():
		return errors.New("single calls have no --streams and no batch size")
	case given && (r.Callers < 1 || r.Callers > maxCallers):
		return fmt.Errorf("--callers must be from 1 to %d", maxCallers)
	case given && r.FindCapacity:
		return errors.New("--callers would limit what --find-capacity can offer; leave it out")
	case r.events.Deadline <= 0:
		return errors.New("--deadline must be positive")
	case r.overHTTP && r.target.Credentials != client.Credentials{}:
		return errors.New("--http supports neither TLS nor tokens; use --single for gRPC")
	}
	callers := maxCallers
	if r.Rate == 0 && r.given("profile") == "" || strings.Contains(r.Profile.String(), "max") {
		callers = unpacedCallers
	}
	r.Callers = cmp.Or(r.Callers, callers)
	r.Settings["callers"] = strconv.Itoa(r.Callers)
	r.omit("streams", "batch")
	return nil
}

// checkReplay refuses the flags of generated events with --from, and those of files without it.
func (r *appRun) checkReplay() error {
	if len(r.replay.from) == 0 {
		if flag := r.given(r.replay.names...); flag != "" {
			return fmt.Errorf("%s requires --from", flag)
		}
		return nil
	}
	generated := []string{"mix", "keys", "cardinality", "skew", "hot", "absent", "duplicates", "late", "seed"}
	switch flag := r.given(generated...); {
	case flag != "":
		return fmt.Errorf("%s shapes generated events, so it cannot be combined with --from", flag)
	case r.given("ledger") != "" && r.Verification != loadtest.VerifyNothing:
		return errors.New("--from keeps the keys of the file, so their features cannot be verified; leave out --ledger")
	}
	r.Verification = loadtest.VerifyNothing
	r.omit(append(generated, "ledger")...)
	return nil
}

// checkEvents validates and parses the flags of generated events.
func (r *appRun) checkEvents() error {
	o := &r.events
	switch {
	case !within(o.Keys, 1, appload.MaxCardinality):
		return fmt.Errorf("--keys must be from 1 to %d", appload.MaxCardinality)
	case o.Skew != 0 && !(o.Skew > 1) || math.IsInf(o.Skew, 0):
		return errors.New("--skew must be above 1, such as 1.1")
	case !within(o.Absent, 0, 1) || !within(o.Duplicates, 0, 1) || !within(o.Late, 0, 1):
		return errors.New("--absent, --duplicates and --late must be fractions from 0 to 1")
	}
	o.Cardinality, o.Mix, o.Hot = map[string]int{}, map[string]int{}, map[string]float64{}
	return cmp.Or(parsePairs(o.Cardinality, r.cardinality, "--cardinality", "FIELD=N", 1, appload.MaxCardinality),
		parsePairs(o.Mix, r.mix, "--mix", "EVENT=WEIGHT", 0, maxWeight),
		parsePairs(o.Hot, r.hot, "--hot", "FIELD=FRACTION", 0, 1))
}

func within[N int | float64](n, least, most N) bool { return n >= least && n <= most }

// parsePairs parses the NAME=NUMBER values of a flag.
func parsePairs[N int | float64](into map[string]N, pairs []string, flag, form string, least, most N) error {
	for _, pair := range pairs {
		name, text, _ := strings.Cut(pair, "=")
		x, err := strconv.ParseFloat(text, 64)
		if err != nil || !within(x, float64(least), float64(most)) || float64(N(x)) != x {
			return fmt.Errorf("%s %q: want %s, with a value from %v to %v", flag, pair, form, least, most)
		}
		into[strings.TrimSpace(name)] = N(x)
	}
	return nil
}
