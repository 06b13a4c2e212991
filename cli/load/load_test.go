package load

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/loadreport"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/ratings"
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
		}
		report := &loadreport.Result{Load: r, Ledger: l}
		if d.HasArg("recount") {
			report.Ledger, report.Recount = nil, &measurements.Recount{Probes: 10_000, Measured: 999_999}
		}
		if d.HasArg("foretold") {
			l.Accounts, l.Merchants, l.Users, l.Products = 0, 0, 610, 9_709
			report.Quality = &ratings.Quality{Users: 609, Hits: 47, PopularHits: 26, ByChance: 0.64, Empty: 5}
		}
		var out bytes.Buffer
		a := &cli.App{Out: &out}
		if d.HasArg("json") {
			a.Format = cli.FormatJSON
		}
		if err := PrintResult(a, report); err != nil {
			t.Fatal(err)
		}
		var f *cli.Failure
		if err := Verdict("load run transactions", "account and merchant", report); errors.As(err, &f) {
			out.WriteString("stderr:\n")
			a.Format, a.Err = cli.FormatTable, &out
			a.Report(f)
		}
		return out.String()
	})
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
		l := load{access: access, parameters: transactions.Parameters{Customers: 100, Terminals: 100, Start: start}}
		feed, _, err := l.open(t.Context(), new(cli.App))
		if err != nil {
			t.Fatal(err)
		}
		if first, err := feed.Next(); err != nil || first.At.Before(start) || first.At.After(start.Add(24*time.Hour)) {
			t.Errorf("--access %s --start 2020-05-01 begins with %v: %v", access.text, first.At, err)
		}
	}
	l := load{loadShape: loadShape{from: "no-such-file.csv.gz"}}
	if _, _, err := l.open(t.Context(), new(cli.App)); err == nil ||
		!strings.Contains(err.Error(), "no-such-file.csv.gz") {
		t.Errorf("no file: %v", err)
	}
	for want, l := range map[string]loadRatings{
		"no-such-file.csv.gz": {loadShape: loadShape{from: "no-such-file.csv.gz"}},
		"negative":            {parameters: ratings.Parameters{Users: -1}},
	} {
		if _, err := l.ratings(t.Context(), new(cli.App)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want something with %q", err, want)
		}
	}
}

func goodProbe() *crowd.Report {
	return &crowd.Report{
		Run: "abc", Seed: 42, Seconds: 10.04, JudgeSeconds: 1.23, Operations: 50_100, OK: 50_000, Failed: 60, Unknown: 40,
		Contended: 17_000,
		Known:     1200, Resent: 300, Reconnects: 6, Refusals: map[string]int{"Unavailable": 90, "DISK_FULL": 10},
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
			r = &crowd.Report{Seed: 1, Operations: 7, Unknown: 7, Refusals: map[string]int{"Unavailable": 7}, Grains: 3}
		}
		var out bytes.Buffer
		a := &cli.App{Out: &out}
		if d.HasArg("json") {
			a.Format = cli.FormatJSON
		}
		if err := showProbe(a, r); err != nil {
			t.Fatal(err)
		}
		var f *cli.Failure
		if err := probeVerdict(r); errors.As(err, &f) {
			out.WriteString("stderr:\n")
			a.Format, a.Err = cli.FormatTable, &out
			a.Report(f)
		}
		return out.String()
	})
}

func TestInterruptedRunDoesNotPassThresholds(t *testing.T) {
	threshold, err := loadreport.ParseThreshold("errors>0")
	if err != nil {
		t.Fatal(err)
	}
	for _, interrupted := range []bool{false, true} {
		r := &loadreport.Result{Load: &driver.Report{Sent: 1, Acknowledged: 1}, Interrupted: interrupted}
		if err := checkThresholds("load", []loadreport.Threshold{threshold}, r); (err != nil) != interrupted {
			t.Errorf("interrupted %v: %v", interrupted, err)
		}
		if err := checkThresholds("load", nil, r); err != nil {
			t.Errorf("without thresholds: %v", err)
		}
	}
}
