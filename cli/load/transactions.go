package load

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/transactions"
)

// transactionsRun is `granary load run transactions`.
type transactionsRun struct {
	*run
	from       string
	input      datafile.Flags
	labels     bool
	access     accessMode
	parameters transactions.Parameters
}

func transactionsCommand(a *cli.App) *cobra.Command {
	r := &transactionsRun{access: accessMode{text: "handbook"}}
	r.run = newRun(a, "check that granary kind ls lists account and merchant", &cobra.Command{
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
	})
	f := r.addStreams(time.Minute)
	r.addLedger()
	r.addCalls()
	r.input.AddTransactionFlags(r.cmd)
	f.Lookup("for").Usage += "; --from and --fill run to the end unless this is set"
	f.Lookup("unary").Usage += "; implies --ledger off"
	f.StringVar(&r.from, "from", "", "input `file`, as for granary import (default: synthetic data)")
	f.BoolVar(&r.labels, "labels", false, "also send fraud labels, days later in event time")
	f.IntVar(&r.parameters.Customers, "customers", 5000, "`number` of generated customers")
	f.IntVar(&r.parameters.Terminals, "terminals", 10000, "`number` of generated terminals")
	f.Var(&r.access, "access", "customer `distribution`: handbook, uniform or zipf:S with S above 1")
	f.BoolVar(&r.access.Fill, "fill", false, "send one transaction per customer, then stop")
	f.TimeVar(&r.parameters.Start, "start", time.Time{}, []string{time.DateOnly},
		"`date` of the first generated transaction; advance it between runs, "+
			"since outdated events are cheaper to handle (default 2018-04-01)")
	r.open = r.workload
	return r.cmd
}

func (r *transactionsRun) workload(ctx context.Context, _ []string) (loadtest.Workload, error) {
	p, start := &r.parameters, r.given("start") != ""
	switch {
	case r.from != "" && r.access.own():
		return nil, r.usage("--access and --fill cannot be combined with --from")
	case r.from != "" && start:
		return nil, r.usage("--start cannot be combined with --from")
	case r.from != "" && r.given("profile") != "" && r.given("for") == "":
		return nil, r.usage("--profile requires --for")
	case p.Customers < 1 || p.Terminals < 1:
		return nil, r.usage("--customers and --terminals must be at least 1")
	case start && (p.Start.Year() < 1970 || p.Start.Year() > 2999):
		return nil, r.usage("--start must be from 1970 to 2999")
	}
	if (r.from != "" || r.access.Fill) && r.given("for", "profile") == "" {
		r.For = 0
	}
	p.Seed, r.Asks.First, r.Asks.Terminals = r.seed, max(p.Customers, r.Asks.First), p.Terminals
	source, err := r.source(ctx)
	if err != nil {
		return nil, err
	}
	if r.labels {
		return loadtest.Transactions(transactions.Labelled(source, transactions.Labels{})), nil
	}
	return loadtest.Transactions(transactions.Plain(source)), nil
}

func (r *transactionsRun) source(ctx context.Context) (transactions.Source, error) {
	const ahead = 1 << 20 // transactions that are generated before a run at full speed: some seconds' worth
	switch {
	case r.from != "":
		set, err := datafile.ReadTransactions(ctx, r.app, r.from, &r.input)
		if err != nil {
			return nil, err
		}
		file := transactions.FromSet(set)
		r.release = func() { _ = file.Close() } // it was only read
		return file, nil
	case r.access.own():
		return transactions.Spread(r.parameters, r.access.Access), nil
	case r.Rate == 0:
		return transactions.Ahead(transactions.Generate(r.parameters), ahead), nil
	}
	return transactions.Generate(r.parameters), nil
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
