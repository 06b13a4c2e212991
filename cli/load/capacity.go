package load

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/loadreport"
	"github.com/granary-dev/granary/internal/retry"
)

const (
	firstTrialRate = 100
	trialWarmUp    = 2 * time.Second
	// longestPause follows a failed trial, so that its backlog does not fail the next one.
	longestPause = 5 * time.Second
)

// defaultGate is the --fail-if of a search.
var defaultGate = []string{"p99>100ms", "errors>0.1%", "degraded>0.1%"}

// checkSearch validates the flags of --find-capacity, and sets its defaults.
func (s *loadShape) checkSearch(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	if changed("profile") || changed("rate") && s.rate < 1 {
		return cli.Usage(cmd, "--find-capacity chooses the rates; leave out --profile, and give --rate only to start "+
			"at a number of 1 or more")
	}
	if changed("ledger") && s.ledger != ledgerOff {
		return cli.Usage(cmd, "--find-capacity does not verify features; leave out --ledger")
	}
	for _, text := range s.failIf {
		if strings.Contains(text, "<") {
			return cli.Usage(cmd, "--fail-if %q: --find-capacity needs upper limits, such as 'p99>50ms'", text)
		}
	}
	s.ledger = ledgerOff
	s.rate = cmp.Or(s.rate, firstTrialRate)
	if !changed("warm-up") {
		s.driver.WarmUp = trialWarmUp
	}
	if len(s.failIf) == 0 {
		s.failIf = defaultGate
	}
	return nil
}

// findCapacity repeats a load at several rates. Its result is nil if no run could be made.
func findCapacity(ctx context.Context, a *cli.App, s loadShape, measure func(loadShape) (*loadreport.Result, error),
) (*loadreport.Result, error) {
	var pause time.Duration
	run := func(rate float64) (*loadreport.Result, error) {
		if !retry.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
		trial := s
		trial.rate, trial.settings = eventRate(rate), maps.Clone(s.settings)
		trial.settings["rate"] = trial.rate.String()
		return measure(trial)
	}
	return loadreport.FindCapacity(float64(s.rate), s.thresholds, run, func(t loadreport.Trial) {
		pause = 0
		if !t.Passed {
			pause = min(s.driver.For, longestPause)
		}
		if !a.JSON() {
			fmt.Fprintf(a.Err, "offered %s/s: completed %s/s, p99 %s; %s\n", cli.Count(uint64(t.Offered)),
				cli.Count(uint64(t.Completed+0.5)), cli.Millis(t.Latency.P99), cli.Plain(t.Outcome()))
		}
	})
}

// capacityVerdict is the failure of a search that found no rate, or was stopped.
func capacityVerdict(what string, r *loadreport.Result) error {
	c := r.Capacity
	if c.Limit == loadreport.LimitUnfinished {
		return cli.Fail("repeat the run", "%s: interrupted before the search had finished", what)
	}
	if c.Rate > 0 {
		return nil
	}
	last := c.Trials[len(c.Trials)-1]
	f := cli.Fail("relax --fail-if, or check the cluster with: granary status", "%s: no rate passed; %v events/s %s",
		what, last.Offered, last.Outcome())
	f.Exit = cli.ExitThreshold
	return f
}
