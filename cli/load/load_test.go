package load

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/loadtest/report"
	"github.com/granary-dev/granary/loadtest/transactions"
)

func goodLoad() (*driver.Report, *ledger.Report) {
	return &driver.Report{
			Source: "loadtest/x", Sent: 1_000_000, Acknowledged: 1_000_000, Seconds: 12.34, Rate: 81_037.2,
			Latency: driver.Latency{P50: 1.234, P90: 4.5, P99: 12.3, P999: 101, Max: 123.4, Mean: 2},
		}, &ledger.Report{
			Sent: 1_000_000, Acknowledged: 1_000_000, Checked: 1_000_000, Folded: 1_000_000, Passed: 1_000_000,
			Accounts: 4990, Merchants: 10_000, Seconds: 5.5,
		}
}

func badLoad() (*driver.Report, *ledger.Report) {
	r, l := goodLoad()
	r.Acknowledged, r.Refused, r.Unknown, r.Duplicates, r.Reconnects, r.Late = 999_990, 7, 3, 200, 2, 1500
	r.Refusals = map[string]uint64{"INVALID_ARGUMENT BAD_TIME": 5, "FAILED_PRECONDITION REJECTED": 2}
	l.Missing, l.Twice, l.PassedMissing, l.WrongStates, l.Foreign = 1, 2, 1, 3, 4
	l.Findings = []string{"account/7: event 12 was acknowledged and is not there\x1b[2J"}
	return r, l
}

// TestLoadReports keeps what a run says at its end, to people and to programs, and its verdict.
func TestLoadReports(t *testing.T) {
	datadriven.RunTest(t, "testdata/load.txt", func(t *testing.T, d *datadriven.TestData) string {
		r, l := goodLoad()
		if d.HasArg("bad") {
			r, l = badLoad()
		}
		if d.HasArg("unproven") {
			l = nil
		}
		if d.HasArg("nothing") {
			r.Acknowledged, r.Refused, r.Refusals = 0, r.Sent, map[string]uint64{"NOT_FOUND UNKNOWN_KIND": r.Sent}
			r.FirstRefusal = `unknown kind "account"`
		}
		result := &report.Result{Load: r, Ledger: l}
		if d.HasArg("recount") {
			result.Ledger, result.Recount = nil, &measurements.Recount{Probes: 10_000, Measured: 999_999}
		}
		if d.HasArg("foretold") {
			l.Accounts, l.Merchants, l.Users, l.Products = 0, 0, 610, 9_709
			result.Quality = &ratings.Quality{Users: 609, Hits: 47, PopularHits: 26, ByChance: 0.64, Empty: 5}
		}
		return printed(t, d, "load run transactions", result)
	})
}

// printed returns the output of a result, followed by its failure.
func printed(t *testing.T, d *datadriven.TestData, name string, result *report.Result) string {
	var out bytes.Buffer
	a := &cli.App{Out: &out}
	if d.HasArg("json") {
		a.Format = cli.FormatJSON
	}
	if err := PrintResult(a, result); err != nil {
		t.Fatal(err)
	}
	if f, ok := errors.AsType[*cli.Failure](Failure(name, nil, loadtest.Verdict(result, "granary status"))); ok {
		out.WriteString("stderr:\n")
		a.Format, a.Err = cli.FormatTable, &out
		a.Report(f)
	}
	return out.String()
}

func TestLoadFlags(t *testing.T) {
	for text, want := range map[string]eventRate{"max": 0, "20000": 20000, "0.5": 0.5, "1e3": 1000} {
		var r eventRate
		if err := r.Set(text); err != nil || r != want {
			t.Errorf("--rate %s: %v, %v", text, r, err)
		}
	}
	for _, text := range []string{"", "0", "-1", "NaN", "Inf", "fast"} {
		var r eventRate
		if err := r.Set(text); err == nil {
			t.Errorf("--rate %q became %v", text, r)
		}
	}
	start := time.Date(2020, time.May, 1, 0, 0, 0, 0, time.UTC)
	for _, access := range []accessMode{{text: "handbook"}, {text: "uniform", Access: transactions.Access{Even: true}}} {
		r := transactionsRun{run: &run{}, access: access}
		r.Rate, r.parameters = 1, transactions.Parameters{Customers: 100, Terminals: 100, Start: start}
		source, err := r.source(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		first, err := source.Next()
		if err != nil || first.Time.Before(start) || first.Time.After(start.Add(24*time.Hour)) {
			t.Errorf("--access %s --start 2020-05-01 begins with %v: %v", access.text, first.Time, err)
		}
	}
	const absent = "no-such-file.csv.gz"
	r := transactionsRun{run: &run{app: new(cli.App)}, from: absent}
	if _, err := r.source(t.Context()); err == nil || !strings.Contains(err.Error(), absent) {
		t.Errorf("no file: %v", err)
	}
	for from, want := range map[string]string{absent: absent, "": "negative"} {
		_, err := readRatings(t.Context(), r.app, from, &r.input, ratings.Parameters{Users: -1})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want something with %q", err, want)
		}
	}
}

func goodProbe() *crowd.Report {
	return &crowd.Report{
		Run: "abc", Seed: 42, Seconds: 10.04, JudgeSeconds: 1.23, Operations: 50_100, OK: 50_000, Failed: 60, Unknown: 40,
		Contended: 17_000,
		Known:     1200, Resent: 300, Reconnects: 6, Refusals: map[string]uint64{"Unavailable": 90, "DISK_FULL": 10},
		Latency: crowd.Latency{P50: 1.5, P99: 12, Max: 2345}, Grains: 200, Values: 29_000, Received: 9000, SecondOpinions: 10,
	}
}

func badProbe() *crowd.Report {
	r := goodProbe()
	r.Found = 22
	r.Violations = []string{"lost: probe/abc-hot-0.0: 3:17 was acknowledged and is not in the final list (#230)\x1b[2J"}
	r.Story = "probe/abc-hot-0.0\n         230ms > #230   client 3   append 3:17\n" +
		"         231ms < #230   client 3   append 3:17: ok\n"
	return r
}

// TestProbeReports keeps what a run says at its end, to people and to programs, and its verdict.
func TestProbeReports(t *testing.T) {
	datadriven.RunTest(t, "testdata/load_probe.txt", func(t *testing.T, d *datadriven.TestData) string {
		r := goodProbe()
		if d.HasArg("bad") {
			r = badProbe()
		}
		if d.HasArg("nothing") {
			r = &crowd.Report{Seed: 1, Operations: 7, Unknown: 7, Refusals: map[string]uint64{"Unavailable": 7}, Grains: 3}
		}
		totals := &driver.Report{Acknowledged: uint64(r.OK), FirstRefusal: "Unavailable"}
		return printed(t, d, "load run probe", &report.Result{Load: totals, Probe: r})
	})
}
