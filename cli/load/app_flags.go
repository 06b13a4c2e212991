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

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/appload"
)

// appFlags are the flags that shape an app's events.
type appFlags struct {
	appload.Options
	cardinality, hot, mix []string
	replay                replayFlags
	single, overHTTP      bool
	callers               int
	deadline              time.Duration
}

// firstChanged returns the first of some flags that was given, or "".
func firstChanged(cmd *cobra.Command, names ...string) string {
	i := slices.IndexFunc(names, cmd.Flags().Changed)
	if i < 0 {
		return ""
	}
	return "--" + names[i]
}

// checkSingle validates the flags of single calls, and shapes the run for them.
func (o *appFlags) checkSingle(cmd *cobra.Command, t *cli.Target, s *loadShape) error {
	if !o.single && !o.overHTTP {
		if flag := firstChanged(cmd, "callers", "deadline"); flag != "" {
			return fmt.Errorf("%s requires --single", flag)
		}
		s.settings["callers"], s.settings["deadline"] = "", ""
		return nil
	}
	switch {
	case firstChanged(cmd, "streams", "batch") != "" || s.driver.Profile.HasBatchSize():
		return errors.New("single calls have no --streams and no batch size")
	case cmd.Flags().Changed("callers") && (o.callers < 1 || o.callers > maxCallers):
		return fmt.Errorf("--callers must be from 1 to %d", maxCallers)
	case cmd.Flags().Changed("callers") && s.search:
		return errors.New("--callers would limit what --find-capacity can offer; leave it out")
	case o.deadline <= 0:
		return errors.New("--deadline must be positive")
	case o.overHTTP && t.Credentials != client.Credentials{}:
		return errors.New("--http supports neither TLS nor tokens; use --single for gRPC")
	}
	callers := maxCallers
	if s.rate == 0 && !cmd.Flags().Changed("profile") || strings.Contains(s.driver.Profile.String(), "max") {
		callers = unpacedCallers
	}
	s.driver.Streams, s.driver.Batch, s.driver.Window = 1, 1, cmp.Or(o.callers, callers)
	s.settings["streams"], s.settings["batch"], s.settings["callers"] = "", "", strconv.Itoa(s.driver.Window)
	return nil
}

// checkReplay refuses the flags of generated events with --from, and those of files without it.
func (o *appFlags) checkReplay(cmd *cobra.Command, s *loadShape) error {
	if len(o.replay.from) == 0 {
		if flag := firstChanged(cmd, o.replay.names...); flag != "" {
			return fmt.Errorf("%s requires --from", flag)
		}
		return nil
	}
	generated := []string{"mix", "keys", "cardinality", "skew", "hot", "absent", "duplicates", "late", "seed"}
	switch flag := firstChanged(cmd, generated...); {
	case flag != "":
		return fmt.Errorf("%s shapes generated events, so it cannot be combined with --from", flag)
	case cmd.Flags().Changed("ledger") && s.ledger != ledgerOff:
		return errors.New("--from keeps the keys of the file, so their features cannot be verified; leave out --ledger")
	}
	s.ledger = ledgerOff
	for _, name := range append(generated, "ledger") {
		s.settings[name] = ""
	}
	return nil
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
	o.Mix = map[string]int{}
	for _, text := range o.mix {
		name, value, _ := strings.Cut(text, "=")
		n, err := strconv.Atoi(value)
		if err != nil || n < 0 || n > maxWeight {
			return fmt.Errorf("--mix %q: want EVENT=WEIGHT, with a whole number from 0 to %d", text, maxWeight)
		}
		o.Mix[strings.TrimSpace(name)] = n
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
