package load

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/transactions"
)

// load holds the flags of `granary load run transactions`.
type load struct {
	loadShape
	labels     bool
	access     accessMode
	asks       float64
	parameters transactions.Parameters
}

func loadTransactionsCommand(a *cli.App) *cobra.Command {
	t, l := &cli.Target{}, load{access: accessMode{text: "handbook"}}
	cmd := &cobra.Command{
		Use:   "transactions",
		Short: "Send card transactions and verify them",
		Long: `Streams card transactions to accounts, which forward them to merchants. The transactions are
synthetic unless --from names a file. Every run uses new transaction ids; to load data once, use "granary import".

Afterwards it compares each affected grain's history with its ledger of sent and acknowledged events. It exits 1
if an event is missing, duplicated, reordered or altered, or if a count or sum is wrong. Ctrl-C skips to this
check; a second one exits.

JSON output: load (source, sent, acknowledged, refused, unknown, unsent, duplicates, reconnects, seconds, generator,
events_per_second, latency, late_ms, refusals) and ledger (sent, acknowledged, refused, unknown, checked, folded,
missing, twice, out_of_order, altered, uninvited, passed, passed_missing, passed_twice, accounts, merchants,
wrong_states, broken_histories, foreign, seconds, findings; null with --ledger off). --asks adds asks (asked,
answered, degraded, failed, latency). load also has first_refusal, started, percentiles, timeline, phases and reads;
settings, cluster, checks, interrupted and failure describe the run.`,
		Example: `  granary load run transactions --for 10s
  granary load run transactions --rate 20000 --for 5m --ledger sample`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if l.unary > 0 {
				if l.rate != 0 || cmd.Flags().Changed("streams") || cmd.Flags().Changed("batch") {
					return cli.Usage(cmd, "--unary cannot be combined with --rate, --streams or --batch")
				}
				l.ledger = ledgerOff
			}
			if l.from != "" && l.access.own() {
				return cli.Usage(cmd, "--access and --fill cannot be combined with --from")
			}
			if l.parameters.Customers < 1 || l.parameters.Terminals < 1 {
				return cli.Usage(cmd, "--customers and --terminals must be at least 1")
			}
			if l.driver.For < 0 || l.driver.WarmUp < 0 {
				return cli.Usage(cmd, "--for and --warm-up must not be negative")
			}
			if cmd.Flags().Changed("start") {
				if l.from != "" {
					return cli.Usage(cmd, "--start cannot be combined with --from")
				}
				if year := l.parameters.Start.Year(); year < 1970 || year > 2999 {
					return cli.Usage(cmd, "--start must be from 1970 to 2999")
				}
			}
			if l.asks < 0 || l.asks > 0 && l.unary > 0 || math.IsNaN(l.asks) || math.IsInf(l.asks, 0) {
				return cli.Usage(cmd, "--asks must be a non-negative number and cannot be combined with --unary")
			}
			if (l.from != "" || l.access.Fill) && !cmd.Flags().Changed("for") && !cmd.Flags().Changed("profile") {
				l.driver.For = 0
			}
			return runTransactions(cmd.Context(), a, t, l)
		},
	}
	t.AddTo(cmd)
	l.addTo(cmd)
	l.addLedger(cmd)
	l.input.AddTransactionFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&l.from, "from", "", "input `file`, as for granary import (default: synthetic data)")
	f.DurationVar(&l.driver.For, "for", time.Minute,
		"how long to run; --from and --fill run to the end unless this is set")
	f.DurationVar(&l.driver.WarmUp, "warm-up", 0,
		"unmeasured load before the run, to let compaction reach a steady state")
	f.IntVar(&l.unary, "unary", 0, "use this `number` of unary callers instead of streams; implies --ledger off")
	f.BoolVar(&t.Multiplex, "multiplex", false, "let unary calls and asks share a stream, as the Go client does")
	f.BoolVar(&l.labels, "labels", false, "also send fraud labels, days later in event time")
	f.IntVar(&l.parameters.Customers, "customers", 5000, "`number` of generated customers")
	f.IntVar(&l.parameters.Terminals, "terminals", 10000, "`number` of generated terminals")
	f.Var(&l.access, "access", "customer `distribution`: handbook, uniform or zipf:S with S above 1")
	f.Float64Var(&l.asks, "asks", 0, "also send Authorize asks to 10,000 other accounts at this `rate` per second")
	f.BoolVar(&l.access.Fill, "fill", false, "send one transaction per customer, then stop")
	f.TimeVar(&l.parameters.Start, "start", time.Time{}, []string{time.DateOnly},
		"`date` of the first generated transaction; advance it between runs, "+
			"since outdated events are cheaper to handle (default 2018-04-01)")
	f.Uint64Var(&l.parameters.Seed, "seed", 0, "random `seed`")
	return cmd
}

func runTransactions(ctx context.Context, a *cli.App, t *cli.Target, l load) error {
	feed, closeFeed, err := l.open(ctx, a)
	if err != nil {
		return err
	}
	defer closeFeed()
	return prove(ctx, a, t, l.loadShape, proof[transactions.Happening]{
		what: "load run transactions", kinds: "account and merchant", workload: driver.Transactions(feed),
		check: ledger.Check,
		asks: driver.AskOptions{Rate: l.asks, First: max(l.parameters.Customers, 100_000), Accounts: 10_000,
			Terminals: l.parameters.Terminals, WarmUp: l.driver.WarmUp},
	})
}

// ahead is how many transactions are generated before a load at full speed begins: some seconds' worth.
const ahead = 1 << 20

// open reads or generates what is sent.
func (l *load) open(ctx context.Context, a *cli.App) (feed transactions.Feed, done func(), err error) {
	var source transactions.Source
	done = func() {}
	switch {
	case l.from != "":
		set, err := datafile.ReadTransactions(ctx, a, l.from, &l.input)
		if err != nil {
			return nil, nil, err
		}
		file := transactions.FromSet(set)
		source, done = file, func() { _ = file.Close() } // it was only read
	case l.access.own():
		source = transactions.Spread(l.parameters, l.access.Access)
	default:
		source = transactions.Generate(l.parameters)
		if l.rate == 0 {
			source = transactions.Ahead(source, ahead)
		}
	}
	if l.labels {
		return transactions.Labelled(source, transactions.Labels{}), done, nil
	}
	return transactions.Plain(source), done, nil
}

// accessMode is the value of --access.
type accessMode struct {
	transactions.Access
	text string
}

// String is part of pflag.Value.
func (m *accessMode) String() string { return m.text }

// Type is part of pflag.Value.
func (m *accessMode) Type() string { return "form" }

// Set is part of pflag.Value.
func (m *accessMode) Set(text string) error {
	m.Even, m.Zipf, m.text = false, 0, text
	exponent, zipf := strings.CutPrefix(text, "zipf:")
	switch {
	case text == "handbook":
		return nil
	case text == "uniform":
		m.Even = true
		return nil
	case zipf:
		var err error
		if m.Zipf, err = strconv.ParseFloat(exponent, 64); err == nil && m.Zipf != 0 {
			return m.Check()
		}
	}
	return errors.New("want handbook, uniform or zipf:S with S above 1, for example zipf:1.1")
}

// own tells whether the handbook's way is not wanted.
func (m *accessMode) own() bool { return m.Even || m.Zipf != 0 || m.Fill }
