package load

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/loadreport"
	"github.com/granary-dev/granary/loadtest/driver"
)

// loadShape holds the flags of all loads that end with a ledger.
type loadShape struct {
	from   string
	input  datafile.Flags
	rate   eventRate
	ledger ledgerMode
	driver driver.Options
	unary  int
	failIf []string
	report string
	// search says that the command looks for the capacity.
	search bool

	// check derives these from the flags.
	thresholds []loadreport.Threshold
	settings   map[string]string
}

func (s *loadShape) addTo(cmd *cobra.Command) {
	s.addUnbatched(cmd)
	f := cmd.Flags()
	f.IntVar(&s.driver.Streams, "streams", 4, "`number` of producer streams")
	f.IntVar(&s.driver.Batch, "batch", 100, "`number` of events per batch, 1 to 1000")
}

// addUnbatched adds the flags that also apply to a load without streams and batches.
func (s *loadShape) addUnbatched(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var(&s.rate, "rate", "event `rate` per second, or max")
	f.Var(&s.driver.Profile, "profile",
		"vary the `rate` during --for: ramp:FROM,TO, step:RATE,RATE,... or spike:BASE,PEAK")
	f.Float64Var(&s.driver.Reads, "reads", 0,
		"`fraction` of operations that read a grain, in addition to the events of --rate")
	f.DurationVar(&s.driver.Every, "interval", time.Second, "resolution of the timeline in results and reports")
	f.StringArrayVar(&s.failIf, "fail-if", nil,
		"exit 4 if this `condition` holds, such as 'p99>50ms', 'throughput<20000' or 'errors>0'; repeatable")
	f.StringVar(&s.report, "report", "", "write a self-contained HTML report to this `file`")
	_ = cmd.MarkFlagFilename("report", "html")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return s.check(cmd) }
}

// check validates the shared flags before any input is read.
func (s *loadShape) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("report") {
		if err := resetReport(s.report); err != nil {
			return cli.Usage(cmd, "--report: %w", err)
		}
	}
	profile := cmd.Flags().Changed("profile")
	switch {
	case profile && (cmd.Flags().Changed("rate") || s.unary > 0):
		return cli.Usage(cmd, "--profile cannot be combined with --rate or --unary")
	case profile && (s.driver.For <= 0 || s.from != "" && !cmd.Flags().Changed("for")):
		return cli.Usage(cmd, "--profile requires a positive --for")
	case !(s.driver.Reads >= 0 && s.driver.Reads <= driver.MaxReads):
		return cli.Usage(cmd, "--reads must be a fraction from 0 to %v, such as 0.9 for nine reads per event",
			driver.MaxReads)
	case s.driver.Every < 10*time.Millisecond:
		return cli.Usage(cmd, "--interval must be at least 10ms")
	}
	if s.search {
		if err := s.checkSearch(cmd); err != nil {
			return err
		}
	}
	s.settings = loadSettings(cmd)
	for _, text := range s.failIf {
		t, err := loadreport.ParseThreshold(text)
		if err != nil {
			return cli.Usage(cmd, "--fail-if %q: %w", text, err)
		}
		if prefix, _, _ := strings.Cut(t.Metric, "."); prefix == "read" || prefix == "ask" {
			if rate := s.settings[prefix+"s"]; rate == "" || rate == "0" {
				return cli.Usage(cmd, "--fail-if %q requires a run with --%ss", text, prefix)
			}
		}
		if t.Metric == "rejections" && cmd.Flags().Lookup("call") == nil {
			return cli.Usage(cmd, "--fail-if %q applies only to granary %s", text, loadActors)
		}
		ofApp, asks := cmd.Name() == "app", s.settings["asks"] != "" && s.settings["asks"] != "0"
		if !ofApp && (t.Metric == "incomplete" || t.Metric == "degraded" && !asks) {
			return cli.Usage(cmd, "--fail-if %q needs decisions, as in granary %s", text, loadApp)
		}
		s.thresholds = append(s.thresholds, t)
	}
	return nil
}

// loadSettings returns the flags that shape a load. The target and the credentials are persistent flags, so they never
// reach a result.
func loadSettings(cmd *cobra.Command) map[string]string {
	settings := map[string]string{"workload": cmd.Name()}
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains([]string{"help", "fail-if", "report", "interval"}, f.Name) {
			settings[f.Name] = strings.TrimSuffix(f.Value.String(), "[]")
		}
	})
	if settings["profile"] != "" {
		settings["rate"] = ""
	}
	return settings
}

// addLedger is for the loads that have one.
func (s *loadShape) addLedger(cmd *cobra.Command) {
	s.ledger = ledgerFull
	cmd.Flags().Var(&s.ledger, "ledger", "verification `mode`: full, sample (10% of grains) or off")
	cli.CompleteFlag(cmd, "ledger", "full", "sample", "off")
}

// ledgerMode is the value of --ledger.
type ledgerMode string

const (
	ledgerFull   ledgerMode = "full"
	ledgerSample ledgerMode = "sample"
	ledgerOff    ledgerMode = "off"
)

// String is part of pflag.Value.
func (l *ledgerMode) String() string { return string(*l) }

// Type is part of pflag.Value.
func (l *ledgerMode) Type() string { return "mode" }

// Set is part of pflag.Value.
func (l *ledgerMode) Set(text string) error {
	switch m := ledgerMode(text); m {
	case ledgerFull, ledgerSample, ledgerOff:
		*l = m
		return nil
	}
	return errors.New("want full, sample or off")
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
