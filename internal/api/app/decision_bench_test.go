package app_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/internal/testkit/testapp"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// wideApp returns a file with three entities of ten features each, and the names of those.
func wideApp(name string) (source string, features []string) {
	source = "app: " + name + `
events:
  payment:
    fields: {id: string, at: time, card: string, merchant: string, device: string, cents: int}
    id: id
    time: at
entities:
`
	for _, entity := range []string{"card", "merchant", "device"} {
		source += fmt.Sprintf(`  %s:
    key: %[1]s
    features:
      n: {count: payment, over: [1h, 1d, 7d]}
      sum: {sum: payment.cents, over: [1h, 1d, 7d]}
      avg: {avg: payment.cents, over: 30d}
      max: {max: payment.cents, over: 30d}
      cards: {distinct: payment.card, over: 7d}
      idle: {since_last: payment}
`, entity)
		for _, f := range strings.Fields("n_1h n_1d n_7d sum_1h sum_1d sum_7d avg max cards idle") {
			features = append(features, entity+"_"+f)
		}
	}
	return source, features
}

// randomForest returns a LightGBM file with full trees of depth 6.
func randomForest(trees int, features []string) []byte {
	const leaves = 64
	r := rand.New(rand.NewPCG(1, 1))
	list := func(n int, element func(i int) any) string {
		texts := make([]string, n)
		for i := range texts {
			texts[i] = fmt.Sprint(element(i))
		}
		return strings.Join(texts, " ")
	}
	child := func(i int) any {
		if i >= leaves-1 {
			return ^(i - leaves + 1)
		}
		return i
	}
	file := fmt.Appendf(nil, "tree\nversion=v4\nnum_class=1\nnum_tree_per_iteration=1\nmax_feature_idx=%d\n"+
		"objective=binary sigmoid:1\nfeature_names=%s\nfeature_infos=%s\n\n", len(features)-1, strings.Join(features, " "),
		list(len(features), func(int) any { return "[0:1000]" }))
	for n := range trees {
		file = fmt.Appendf(file, "Tree=%d\nnum_leaves=%d\nnum_cat=0\nsplit_feature=%s\nthreshold=%s\ndecision_type=%s\n"+
			"left_child=%s\nright_child=%s\nleaf_value=%s\nleaf_weight=%s\nleaf_count=%[9]s\nis_linear=0\n\n", n, leaves,
			list(leaves-1, func(int) any { return r.IntN(len(features)) }),
			list(leaves-1, func(int) any { return r.IntN(1 << r.IntN(12)) }), list(leaves-1, func(int) any { return 10 }),
			list(leaves-1, func(i int) any { return child(2*i + 1) }), list(leaves-1, func(i int) any { return child(2*i + 2) }),
			list(leaves, func(int) any { return r.NormFloat64() / 10 }), list(leaves, func(int) any { return 1 }))
	}
	return append(file, "end of trees\n\nparameters:\nend of parameters\n"...)
}

// BenchmarkDecision alternates single events between two apps with the same features, of which one decides.
func BenchmarkDecision(b *testing.B) {
	options := node.Options{DataDir: b.TempDir(), Catalog: testapp.Catalog(), Shards: 8}
	c := testapp.New(b, testnode.Serve(b, node.ProcessOptions{Options: options}).Conn)
	plain, features := wideApp("plain")
	deciding, _ := wideApp("deciding")
	c.Apply(plain)
	_, err := c.ApplyApp(b.Context(), &appv1.ApplyAppRequest{Source: deciding + `
models: {m: {file: m.txt}}
decide:
  payment:
    rules: [{name: burst, when: card.n_1h >= 10, then: decline}, {name: model, when: m > 0.99, then: decline}]
`, Files: []*appv1.ModelFile{{Path: "m.txt", Data: randomForest(200, features)}}})
	if err != nil {
		b.Fatal(err)
	}
	latencies, next := map[string][]time.Duration{}, int64(0)
	send := func(n int) {
		events := examplePayments(next, n)
		next += int64(n)
		for _, app := range []string{"plain", "deciding"} {
			start := time.Now()
			req := &appv1.SendEventsRequest{App: app, Event: "payment", Events: events, OmitDecisions: n > 1}
			if _, err := c.SendEvents(b.Context(), req); err != nil {
				b.Fatal(err)
			}
			latencies[app] = append(latencies[app], time.Since(start))
			time.Sleep(time.Millisecond) // the event's sends must not delay the other app
		}
	}
	for range 50 {
		send(1000)
	}
	clear(latencies)
	for b.Loop() {
		send(1)
	}
	p50 := func(app string) float64 {
		return float64(slices.Sorted(slices.Values(latencies[app]))[len(latencies[app])/2].Microseconds())
	}
	b.ReportMetric(p50("plain"), "plain-p50-µs")
	b.ReportMetric(p50("deciding"), "decision-p50-µs")
	b.ReportMetric(p50("deciding")/p50("plain"), "ratio")
}
