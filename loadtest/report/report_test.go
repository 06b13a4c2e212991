package report

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func sample() *Result {
	latency := driver.Latency{P50: 2, P90: 10, P99: 50, P999: 80, Max: 100, Mean: 4}
	return &Result{
		Load: &driver.Report{
			Source: "loadtest/x", Sent: 900, Acknowledged: 895, Refused: 3, Unknown: 2, Rate: 300, Latency: latency,
			Reads: &driver.ReadReport{
				Answered: 95, Failed: map[string]uint64{"Unavailable": 5}, Latency: driver.Latency{P99: 7, Max: 9},
			},
			Percentiles: []driver.Percentile{{Percentile: 0, Millis: 1}, {Percentile: 100, Millis: 100}},
			Timeline:    []driver.Interval{{Seconds: 1, Rate: 300, Latency: latency}, {Start: 1, Seconds: 1}},
			Phases:      []driver.PhaseReport{{Target: "300", Rate: 300, Latency: latency}},
		},
		Settings: map[string]string{"workload": "template", "batch": "100"},
		Cluster:  &Cluster{Nodes: 3},
	}
}

func TestThresholds(t *testing.T) {
	for text, failed := range map[string]bool{
		"p99>50ms": false, "p99>=50ms": true, " P99 > 49.9 ms ": true, "p99>1s": false, "p999>79000us": true,
		"p50<=2ms": true, "read.p90>8ms": false, "read.p99>8ms": true, "ask.p99>1h": true,
		"throughput<300": false, "throughput<301/s": true,
		"errors>9": true, "errors>10": false, "errors>0.9%": true, "errors>1%": false,
	} {
		threshold, err := ParseThreshold(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if c := threshold.Check(sample()); c.Failed != failed {
			t.Errorf("%q: failed is %v, %s", text, c.Failed, c.Measured())
		}
	}
	for text, want := range map[string]string{
		"p99": "quoted for the shell", "p95>1ms": "unknown metric", "p99>50": "with a unit", "p99>-1s": "with a unit",
		"throughput<20k": "per second", "throughput<1,000": "per second", "errors>0.01": "percentage",
		"errors>101%": "percentage", "errors>": "percentage",
	} {
		if _, err := ParseThreshold(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestThresholdsFailWithoutOperations(t *testing.T) {
	for _, text := range []string{"errors>0", "errors>1%", "p99>1s", "throughput<1"} {
		threshold, err := ParseThreshold(text)
		if err != nil || !threshold.Check(&Result{Load: &driver.Report{}}).Failed {
			t.Errorf("%q passed: %v", text, err)
		}
	}
}

func TestCompare(t *testing.T) {
	a, b := sample(), sample()
	if w := Compare(a, b).Warnings; len(w) > 0 {
		t.Errorf("equal results: %q", w)
	}
	b.Load.Rate, b.Load.Latency.P99, b.Load.Reads, b.Settings["batch"], b.Cluster.Nodes = 450, 60, nil, "10", 1
	b.Interrupted = true
	c, got := Compare(a, b), map[string]string{}
	for _, m := range c.Metrics {
		if got[m.Metric] = "missing"; m.Percent != nil {
			got[m.Metric] = fmt.Sprint(*m.Percent, m.Direction)
		}
	}
	for name, want := range map[string]string{
		"throughput": "50better", "p99": "20worse", "p50": "0", "errors": "-50better", "read.p99": "missing",
		"phase1.p99": "0", "ask.p99": "",
	} {
		if got[name] != want {
			t.Errorf("%s: got %q, want %q", name, got[name], want)
		}
	}
	want := []string{
		"B was interrupted", "the number of nodes differs: 3 in A, 1 in B", "batch differs: 100 in A, 10 in B",
	}
	if !slices.Equal(c.Warnings, want) {
		t.Errorf("warnings: %q", c.Warnings)
	}
}

func TestParse(t *testing.T) {
	old, err := Parse([]byte(`{"load": {"source": "loadtest/x", "events_per_second": 5}, "ledger": null}`))
	if err != nil || !strings.Contains(Compare(old, sample()).Warnings[0], "A records no settings") {
		t.Errorf("a result of the first release: %v", err)
	}
	for text, want := range map[string]string{
		`{"events": 5}`: "not a result", `[]`: "not a result", `{"load": {"sent": "5"}}`: "load.sent", `{}{}`: "byte 3",
		`{"load": {"started": "noon"}}`: `"noon" is not`,
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func FuzzResult(f *testing.F) {
	text, _ := json.Marshal(sample())
	f.Add(text, "errors>=0.5%")
	f.Fuzz(func(_ *testing.T, text []byte, condition string) {
		r, err := Parse(text)
		if err != nil {
			return
		}
		Compare(r, sample())
		if threshold, err := ParseThreshold(condition); err == nil {
			threshold.Check(r).Measured()
		}
	})
}

func TestNodeChanges(t *testing.T) {
	const up, down = granaryv1.NodeStatus_NODE_STATUS_UP, granaryv1.NodeStatus_NODE_STATUS_DOWN
	node := func(id uint64, status granaryv1.NodeStatus, boot uint64, led uint32) *granaryv1.Node {
		return &granaryv1.Node{Id: id, Status: status, BootEpoch: boot, ShardsLed: led}
	}
	var w watcher
	for _, nodes := range [][]*granaryv1.Node{
		{node(1, up, 1, 4), node(2, up, 1, 4)}, nil, {node(1, up, 1, 8), node(2, down, 1, 0)}, nil, nil, nil,
		{node(1, up, 2, 8), node(3, up, 1, 0)},
	} {
		w.observe(time.Time{}, nodes)
	}
	var got []string
	for _, c := range w.Changes {
		got = append(got, c.Node+" "+c.Change)
	}
	want := []string{
		"node 2 down", "cluster shards led: node 1 4 → 8, node 2 4 → 0", "cluster unreachable", "cluster reachable",
		"node 1 restarted", "node 3 joined", "node 2 removed",
	}
	if !slices.Equal(got, want) || w.Nodes != 2 {
		t.Errorf("%d nodes, changes %q", w.Nodes, got)
	}
}

func render(t *testing.T, p Page) string {
	t.Helper()
	var page strings.Builder
	if err := p.Write(&page); err != nil {
		t.Fatal(err)
	}
	if text := page.String(); strings.Contains(text, "NaN") || strings.Contains(text, "Inf") {
		t.Errorf("the page has an invalid number:\n%s", text)
	}
	return page.String()
}

func TestPageIsSelfContainedAndEscaped(t *testing.T) {
	const markup = `</title></text>"><script src=x></script>`
	r := sample()
	r.Failure, r.Load.Source, r.Settings["workload"], r.Settings[markup] = markup, markup, markup, markup
	r.Cluster.Changes, r.Cluster.Versions = []NodeChange{{Node: markup, Change: "down"}}, []string{markup}
	r.Ledger, r.Checks = &ledger.Report{Findings: []string{markup}}, []Check{{Condition: markup}}
	rows := []Row{{markup, markup}}
	tokens, texts, charts := html.NewTokenizer(strings.NewReader(render(t, Page{r, rows, rows}))), 0, 0
	for tokens.Next(); tokens.Err() == nil; tokens.Next() {
		token := tokens.Token()
		texts += strings.Count(token.Data, markup)
		if token.Type == html.StartTagToken && token.Data == "svg" {
			charts++
		}
		loads := slices.ContainsFunc(token.Attr, func(a html.Attribute) bool { return a.Key == "src" || a.Key == "href" })
		if loads || token.Data == "script" || strings.Contains(token.Data, "url(") {
			t.Errorf("the page contains %v", token)
		}
	}
	if texts < 14 || charts != 3 {
		t.Errorf("the text appears %d times, with %d charts", texts, charts)
	}
}

func TestPageOfEmptyAndLongRuns(t *testing.T) {
	if page := render(t, Page{Result: &Result{Load: &driver.Report{}}}); !strings.Contains(page, "Nothing was measured") {
		t.Error("an empty run has charts")
	}
	r := sample()
	r.Load.Timeline = nil
	for second := range 86_400 {
		r.Load.Timeline = append(r.Load.Timeline,
			driver.Interval{Start: float64(second), Seconds: 1, Rate: 300, Latency: r.Load.Latency})
	}
	r.Load.Timeline[50_001].Latency.P99 = 4321
	if page := render(t, Page{Result: r}); len(page) > 300<<10 || !strings.Contains(page, "p99: 4,321 ms") {
		t.Errorf("the page of a day has %d bytes; it must be small and show a stall of one second", len(page))
	}
}
