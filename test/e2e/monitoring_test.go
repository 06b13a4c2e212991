//go:build unix

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/test/testkit"
)

// TestMonitoringMatchesLiveMetrics checks the metrics of the manual, the dashboard and the alert rules.
func TestMonitoringMatchesLiveMetrics(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.run(`"$TEST_BINARY" cert init certs --hosts localhost`)
	certs := s.dir + "/certs"
	p := prepareNode(t, "start", "--data-dir", t.TempDir(), "--certs-dir", certs, "--latency-goal", "20ms",
		"--listen", s.prefix+"080", "--listen-peer", s.prefix+"081", "--listen-gossip", s.prefix+"082")
	p.start(t)
	config := trustCA(t, certs)
	pair, err := tls.LoadX509KeyPair(certs+"/client.crt", certs+"/client.key")
	must(t, err)
	config.Certificates = []tls.Certificate{pair}

	s.run(`export GRANARY_CERTS_DIR=certs
until granary topic create t; do sleep 0.2; done
granary subscription create s --stream t
granary view create v "SELECT hex(zeroblob(2000000)) FROM t"
echo x | granary topic publish t
echo "{app: a, events: {e: {fields: {k: int, v: int}}, r: {fields: {v: int}},
  idle: {after: e, wait: 1h, per: k}},
  entities: {k: {key: k, features: {n: {count: e}}}},
  decide: {e: {otherwise: approve}}, rank: {r: {each: k, from: request}}, sources: {h: {id: n, events: e}},
  actors: {box: {file: box.star}}}" >app.yaml
echo 'def m(ctx): pass' >box.star
until granary app apply app.yaml; do sleep 0.2; done
granary app send a e '{"k": 1}'
granary topic create hooks
granary subscription create hooks --stream hooks --from beginning --app a --source h
echo '{"k": 2, "n": 1}' | granary topic publish hooks`)

	var live string
	testkit.Eventually(t, "shard metrics", func() bool {
		_, live = httpGet(config, "https://"+p.address+"/metrics")
		return !slices.ContainsFunc([]string{"shard_turns_per_second{", `problem{condition="view_failing",subject="v"} 1`,
			`subscription_lag_messages{subscription="s"} 1`, `worker_failures_total{name="v",type="view"}`,
			`app_decisions_total{`, `app_fault_ratio{`, `app_source_items_total{`, `app_feed_lag_seconds{`,
			`app_requests_waiting{`, `app_timers_due{`,
		}, func(series string) bool { return !strings.Contains(live, "\ngranary_"+series) })
	})
	checkDocumentedMetrics(t, live)
	live += "up 1\n" // added by Prometheus
	for _, condition := range documentedProblems(t) {
		live += `granary_problem{condition="` + condition + `",subject="x"} 1` + "\n"
	}
	for _, q := range monitoringQueries(t) {
		if err := q.check(live); err != nil {
			t.Errorf("%s: %v", q.Expr, err)
		}
	}
	for _, wrong := range []promQuery{
		{Expr: `granary_turns`},
		{Expr: `granary_turns_total + turns_total`},
		{Expr: `granary_turns_total{code="OK"}`},
		{Expr: `granary_gateway_calls_total{code=~"OK|UNAVAILABLE"}`},
		{Expr: `sum by (shard) (granary_turns_total)`},
		{Expr: `granary_turns_total`, Text: "{{ $labels.shard }}"},
		{Expr: `sum by (method) (granary_gateway_calls_total)`, Text: "{{code}}"},
	} {
		if wrong.check(live) == nil {
			t.Errorf("the check accepts %v", wrong)
		}
	}
}

func monitoringPage(t *testing.T) string {
	page, err := os.ReadFile("../../docs/operations/monitoring.md")
	must(t, err)
	return string(page)
}

// monitoringTable returns the manual's table whose first column has the heading.
func monitoringTable(t *testing.T, heading string) string {
	_, table, found := strings.Cut(monitoringPage(t), "| "+heading+" |")
	if !found {
		t.Fatalf("docs/operations/monitoring.md has no table with the heading %s", heading)
	}
	table, _, _ = strings.Cut(table, "\n\n")
	return table
}

// metricName also matches the manual's patterns, such as granary_flow_*.
var metricName = regexp.MustCompile(`granary_[a-z0-9_]+\*?`)

// servedMetrics returns the names of the metrics in a scrape that match any of the patterns.
func servedMetrics(scrape string, patterns ...string) (names []string) {
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (\w+) `).FindAllStringSubmatch(scrape, -1) {
		if slices.ContainsFunc(patterns, func(p string) bool { ok, _ := path.Match(p, m[1]); return ok }) {
			names = append(names, m[1])
		}
	}
	return names
}

// scrapeNode starts a node without optional features, and returns its metrics once it leads a shard.
func scrapeNode(t *testing.T, flags ...string) (scrape string) {
	p := prepareNode(t, append([]string{"start", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0"}, flags...)...)
	p.start(t)
	testkit.Eventually(t, "shard metrics", func() bool {
		_, scrape = httpGet(nil, "http://"+p.address+"/metrics")
		return strings.Contains(scrape, "\ngranary_shard_turns_per_second{")
	})
	return scrape
}

// checkDocumentedMetrics compares the manual with a standalone node, a cluster member, and the scrape of a member that
// uses the optional features.
func checkDocumentedMetrics(t *testing.T, withFeatures string) {
	standalone := scrapeNode(t)
	member := scrapeNode(t, "--insecure", "--listen-peer", "127.0.0.1:0", "--listen-gossip", "127.0.0.1:0")
	for _, name := range metricName.FindAllString(monitoringPage(t), -1) {
		if servedMetrics(withFeatures, name) == nil {
			t.Errorf("docs/operations/monitoring.md names %s, which no node serves", name)
		}
	}
	for _, table := range []struct{ heading, with, without string }{
		{"Metric", standalone, ""},
		{"Metric of cluster members", member, standalone},
		{"Metric of a feature", withFeatures, member},
	} {
		listed := metricName.FindAllString(monitoringTable(t, table.heading), -1)
		for _, name := range listed {
			if servedMetrics(table.with, name) == nil || servedMetrics(table.without, name) != nil {
				t.Errorf("%s does not belong in the table %q", name, table.heading)
			}
		}
		if table.without == "" { // the first table is a selection
			continue
		}
		explained := append(servedMetrics(table.with, listed...), servedMetrics(table.without, "*")...)
		for _, name := range servedMetrics(table.with, "granary_*") {
			if !slices.Contains(explained, name) {
				t.Errorf("the table %q lacks %s", table.heading, name)
			}
		}
	}
}

// TestAutoscaling checks that the manual's examples are valid YAML, scale by load and scale in one pod at a time.
func TestAutoscaling(t *testing.T) {
	_, section, _ := strings.Cut(monitoringPage(t), "\n## Autoscaling\n")
	var kinds []string
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(section, -1) {
		var example struct {
			APIVersion string `yaml:"apiVersion"`
			Kind       string
			Metadata   struct{ Name string }
			Spec       map[string]any
		}
		must(t, yaml.Unmarshal([]byte(block[1]), &example))
		kinds = append(kinds, example.APIVersion+" "+example.Kind)
		if example.Metadata.Name == "" || example.Spec["scaleTargetRef"] == nil {
			t.Errorf("the %s lacks a name or a target", example.Kind)
		}
		wantOutput(t, block[1], "granary_load_ratio",
			"scaleDown: {stabilizationWindowSeconds: 1800, policies: [{type: Pods, value: 1,")
	}
	want := []string{"keda.sh/v1alpha1 ScaledObject", "autoscaling/v2 HorizontalPodAutoscaler"}
	if !slices.Equal(kinds, want) {
		t.Errorf("the examples are %v, want %v", kinds, want)
	}
}

// documentedProblems returns the conditions in the manual, and checks that the source has each of them.
func documentedProblems(t *testing.T) (conditions []string) {
	table := monitoringTable(t, "`condition`")
	for _, m := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(table, -1) {
		conditions = append(conditions, m[1])
		grep := exec.Command("git", "grep", "-qF", `"`+m[1]+`"`, "--", "../../*.go", ":!../../*_test.go")
		if err := grep.Run(); err != nil {
			t.Errorf("no code reports the problem %s: %v", m[1], err)
		}
	}
	return conditions
}

// promQuery is a PromQL expression and the text that refers to its labels.
type promQuery struct {
	Expr string
	Text string `yaml:"legendFormat"`
}

func monitoringQueries(t *testing.T) (all []promQuery) {
	for _, name := range []string{"dashboard.json", "alerts.yaml"} {
		var file struct {
			Panels     []struct{ Targets []promQuery }
			Templating struct{ List []struct{ Query string } }
			Groups     []struct{ Rules []map[string]any }
		}
		text, err := os.ReadFile("../../deploy/monitoring/" + name)
		must(t, err)
		must(t, yaml.Unmarshal(text, &file))
		want := len(all) + len(regexp.MustCompile(`expr"?:|label_values`).FindAll(text, -1))
		for _, panel := range file.Panels {
			all = append(all, panel.Targets...)
		}
		for _, variable := range file.Templating.List {
			if m := regexp.MustCompile(`label_values\((.*), (\w+)\)`).FindStringSubmatch(variable.Query); m != nil {
				all = append(all, promQuery{m[1], "{{" + m[2] + "}}"})
			}
		}
		for _, group := range file.Groups {
			for _, rule := range group.Rules {
				all = append(all, promQuery{fmt.Sprint(rule["expr"]), fmt.Sprint(rule["annotations"])})
			}
		}
		if len(all) != want {
			t.Fatalf("%s: missed %d queries", name, want-len(all))
		}
	}
	return all
}

var (
	promGrouping = regexp.MustCompile(`\b(?:by|on) \(([^)]*)\)`)
	promSyntax   = regexp.MustCompile(promGrouping.String() + `|\w+\(|\[.*?\]|\b(sum|max|min|and|or|unless)\b`)
	promSelector = regexp.MustCompile(`\b([a-z]\w*)(\{.*?\})?`)
	promMatcher  = regexp.MustCompile(`(\w+)[=!~]+"(.*?)"`)
	promTemplate = regexp.MustCompile(`\{\{ *(?:\$labels\.)?(\w+)`)
)

// check treats every word outside promSyntax as a metric, so unfamiliar syntax fails instead of going unchecked.
func (q promQuery) check(live string) error {
	var labels []string
	for _, m := range promGrouping.FindAllStringSubmatch(q.Expr, -1) {
		labels = append(labels, strings.Split(m[1], ", ")...)
	}
	grouped := len(labels) > 0
	for _, m := range promTemplate.FindAllStringSubmatch(q.Text, -1) {
		if grouped && !slices.Contains(labels, m[1]) {
			return fmt.Errorf("the grouping drops label %s", m[1])
		}
		labels = append(labels, m[1])
	}
	for _, selector := range promSelector.FindAllStringSubmatch(promSyntax.ReplaceAllString(q.Expr, " "), -1) {
		patterns := []string{`[ {]`}
		need := func(label, value string) {
			if label != "job" && label != "instance" { // added by Prometheus
				patterns = append(patterns, `\{(.*,)?`+label+`="`+value+`"`)
			}
		}
		for _, label := range labels {
			need(label, ".+")
		}
		for _, m := range promMatcher.FindAllStringSubmatch(selector[2], -1) {
			for value := range strings.SplitSeq(m[2], "|") {
				need(m[1], value)
			}
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile("\n" + selector[1] + pattern).MatchString(live) {
				return fmt.Errorf("no series matches %s%s", selector[1], pattern)
			}
		}
	}
	return nil
}

func trustCA(t *testing.T, certs string) *tls.Config {
	ca, err := os.ReadFile(certs + "/ca.crt")
	must(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config
}

// httpGet returns status 0 if the request fails.
func httpGet(config *tls.Config, url string) (status int, body string) {
	c := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		TLSClientConfig: config.Clone(), DisableKeepAlives: true, ForceAttemptHTTP2: true, // as kubelet and Prometheus do
	}}
	res, err := c.Get(url)
	if err != nil {
		return 0, ""
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(text)
}
