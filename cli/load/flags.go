package load

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/report"
)

const (
	maxCallers     = 10_000
	firstTrialRate = 100
	trialWarmUp    = 2 * time.Second
)

// defaultGate is the --fail-if of a search.
var defaultGate = []string{"p99>100ms", "errors>0.1%", "degraded>0.1%"}

// addPacing adds the flags of every workload with a rate, thresholds and a report. length is the default of --for.
func (r *run) addPacing(length time.Duration) *pflag.FlagSet {
	f := r.cmd.Flags()
	f.DurationVar(&r.For, "for", length, "how long to run")
	f.DurationVar(&r.WarmUp, "warm-up", 0, "unmeasured load before the run")
	f.Var((*eventRate)(&r.Rate), "rate", "event `rate` per second, or max")
	f.Var(&r.Profile, "profile", "vary the `rate` during --for: ramp:FROM,TO, step:RATE,RATE,... or spike:BASE,PEAK")
	f.Float64Var(&r.Reads, "reads", 0, "`fraction` of operations that read a grain, in addition to the events of --rate")
	f.Uint64Var(&r.seed, "seed", 0, "random `seed`")
	f.DurationVar(&r.Every, "interval", r.Every, "resolution of the timeline in results and reports")
	f.StringArrayVar(&r.failIf, "fail-if", nil,
		"exit 4 if this `condition` holds, such as 'p99>50ms', 'throughput<20000' or 'errors>0'; repeatable")
	f.StringVar(&r.reportFile, "report", "", "write a self-contained HTML report to this `file`")
	_ = r.cmd.MarkFlagFilename("report", "html")
	return f
}

// addStreams is addPacing for a workload that sends batches.
func (r *run) addStreams(length time.Duration) *pflag.FlagSet {
	f := r.addPacing(length)
	f.IntVar(&r.Streams, "streams", 4, "`number` of producer streams")
	f.IntVar(&r.Batch, "batch", 100, "`number` of events per batch, 1 to 1000")
	return f
}

func (r *run) addLedger() {
	modes := []string{"full", "sample", "off"}
	r.Verification = loadtest.VerifyAll
	r.cmd.Flags().Var(cli.EnumFlag(&r.Verification, modes), "ledger",
		"verification `mode`: full, sample (10% of grains) or off")
	cli.CompleteFlag(r.cmd, "ledger", modes...)
}

// addCalls adds the flags for unary calls to the built-in kinds.
func (r *run) addCalls() {
	f := r.cmd.Flags()
	r.Asks = driver.AskOptions{First: 100_000, Accounts: 10_000, Terminals: 10_000}
	f.IntVar(&r.Callers, "unary", 0, "use this `number` of unary callers instead of streams")
	f.Float64Var(&r.Asks.Rate, "asks", 0, "also send Authorize asks to 10,000 other accounts at this `rate` per second")
	f.BoolVar(&r.target.Multiplex, "multiplex", false, "let unary calls and asks share a stream, as the Go client does")
}

func (r *run) has(flag string) bool { return r.cmd.Flags().Lookup(flag) != nil }

// given returns the first of some flags that is on the command line, or "".
func (r *run) given(names ...string) string {
	i := slices.IndexFunc(names, r.cmd.Flags().Changed)
	if i < 0 {
		return ""
	}
	return "--" + names[i]
}

// checkFlags validates the common flags before any input is read.
func (r *run) checkFlags() error {
	if r.given("report") != "" {
		if err := resetReport(r.reportFile); err != nil {
			return fmt.Errorf("--report: %w", err)
		}
	}
	unary, profile := r.has("unary") && r.Callers != 0, r.given("profile") != ""
	canEnd := r.has("ratings") || r.has("fill") || r.has("messages") // such a workload needs no time limit
	switch {
	case r.For < 0 || r.WarmUp < 0:
		return errors.New("--for and --warm-up must not be negative")
	case r.For == 0 && (profile || !canEnd):
		return errors.New("--for must be positive")
	case profile && (r.given("rate") != "" || unary):
		return errors.New("--profile cannot be combined with --rate or --unary")
	case unary && (r.Callers < 0 || r.Rate != 0 || r.given("streams", "batch") != ""):
		return errors.New("--unary cannot be negative or combined with --rate, --streams or --batch")
	case !(r.Asks.Rate >= 0) || math.IsInf(r.Asks.Rate, 0) || r.Asks.Rate > 0 && unary:
		return errors.New("--asks must be a non-negative number and cannot be combined with --unary")
	case !(r.Reads >= 0 && r.Reads <= driver.MaxReads):
		return fmt.Errorf("--reads must be a fraction from 0 to %v, such as 0.9 for nine reads per event", driver.MaxReads)
	case r.Every < 10*time.Millisecond:
		return errors.New("--interval must be at least 10ms")
	}
	if r.FindCapacity {
		if err := r.checkSearch(); err != nil {
			return err
		}
	}
	r.recordSettings()
	for _, text := range r.failIf {
		t, err := report.ParseThreshold(text)
		err = cmp.Or(err, r.checkMetric(t.Metric))
		if err != nil {
			return fmt.Errorf("--fail-if %q: %w", text, err)
		}
		r.Thresholds = append(r.Thresholds, t)
	}
	return nil
}

// checkMetric fails if the run will not measure a metric.
func (r *run) checkMetric(metric string) error {
	switch {
	case strings.HasPrefix(metric, "read.") && r.Reads == 0:
		return errors.New("requires a run with --reads")
	case strings.HasPrefix(metric, "ask.") && r.Asks.Rate == 0:
		return errors.New("requires a run with --asks")
	case metric == "rejections" && r.name != loadActors:
		return errors.New("applies only to granary " + loadActors)
	case r.name != loadApp && (metric == "incomplete" || metric == "degraded" && r.Asks.Rate == 0):
		return errors.New("needs decisions, as in granary " + loadApp)
	}
	return nil
}

// checkSearch validates the flags of --find-capacity, and sets its defaults.
func (r *run) checkSearch() error {
	switch {
	case r.given("profile") != "" || r.given("rate") != "" && r.Rate < 1:
		return errors.New("--find-capacity chooses the rates; leave out --profile, and give --rate only to start " +
			"at a number of 1 or more")
	case r.given("ledger") != "" && r.Verification != loadtest.VerifyNothing:
		return errors.New("--find-capacity does not verify features; leave out --ledger")
	case strings.Contains(strings.Join(r.failIf, ""), "<"):
		return errors.New("--find-capacity needs upper limits in --fail-if, such as 'p99>50ms'")
	}
	r.Verification, r.Rate = loadtest.VerifyNothing, cmp.Or(r.Rate, firstTrialRate)
	if r.given("warm-up") == "" {
		r.WarmUp = trialWarmUp
	}
	if len(r.failIf) == 0 {
		r.failIf = defaultGate
	}
	return nil
}

// recordSettings keeps the flags that shape a load. The target and the credentials are persistent flags, so they never
// reach a result.
func (r *run) recordSettings() {
	r.Settings = map[string]string{"workload": r.cmd.Name()}
	r.cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains([]string{"help", "fail-if", "report", "interval"}, f.Name) {
			r.Settings[f.Name] = strings.TrimSuffix(f.Value.String(), "[]")
		}
	})
	if r.Settings["profile"] != "" {
		r.omit("rate")
	}
}

// omit empties the settings that do not apply to the run.
func (r *run) omit(names ...string) {
	for _, name := range names {
		r.Settings[name] = ""
	}
}

// eventRate is the value of --rate: events a second, 0 for as fast as possible.
type eventRate float64

// String is part of pflag.Value.
func (r *eventRate) String() string {
	if *r == 0 {
		return "max"
	}
	return strconv.FormatFloat(float64(*r), 'f', -1, 64)
}

// Type is part of pflag.Value.
func (r *eventRate) Type() string { return "events" }

// Set is part of pflag.Value.
func (r *eventRate) Set(text string) error {
	if text == "max" {
		*r = 0
		return nil
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n <= 0 || math.IsInf(n, 0) || math.IsNaN(n) {
		return errors.New("want a positive number of events per second, or max")
	}
	*r = eventRate(n)
	return nil
}
