package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Comparison holds two results side by side.
type Comparison struct {
	Metrics []Change `json:"metrics"`
	// Warnings name the reasons why the results may not be comparable.
	Warnings []string `json:"warnings"`
}

// Change is one metric in two results. A value is nil if that run did not measure it.
type Change struct {
	Metric string   `json:"metric"`
	Unit   Unit     `json:"unit"`
	A      *float64 `json:"a"`
	B      *float64 `json:"b"`
	// Percent is the change from A to B. It is nil if either is, or if only A is zero.
	Percent *float64 `json:"change_percent"`
	// Direction is "better" or "worse", or empty if the values are equal or one is missing.
	Direction string `json:"direction,omitempty"`
}

// Compare reports how b differs from a.
func Compare(a, b *Result) Comparison {
	c := Comparison{Warnings: warnings(a, b)}
	after := b.metrics()
	for i, before := range a.metrics() {
		if before.unit != percent && (before.measured || after[i].measured) {
			c.Metrics = append(c.Metrics, changeOf("", before, after[i]))
		}
	}
	if a.Settings["profile"] != b.Settings["profile"] {
		return c
	}
	for i := range min(len(a.Load.Phases), len(b.Load.Phases)) {
		prefix, p, q := fmt.Sprintf("phase%d.", i+1), a.Load.Phases[i], b.Load.Phases[i]
		c.Metrics = append(c.Metrics,
			changeOf(prefix, metric{"throughput", perSecond, p.Rate, true}, metric{value: q.Rate, measured: true}),
			changeOf(prefix, metric{"p99", millis, p.Latency.P99, p.Latency.Max > 0},
				metric{value: q.Latency.P99, measured: q.Latency.Max > 0}))
	}
	return c
}

func changeOf(prefix string, a, b metric) Change {
	c := Change{Metric: prefix + a.name, Unit: a.unit}
	if a.measured {
		c.A = &a.value
	}
	if b.measured {
		c.B = &b.value
	}
	switch {
	case !a.measured || !b.measured:
		return c
	case a.value == b.value:
		c.Percent = new(0.0)
		return c
	case a.value != 0:
		c.Percent = new(100 * (b.value - a.value) / a.value)
	}
	c.Direction = "worse"
	if (b.value > a.value) == (a.unit == perSecond) {
		c.Direction = "better"
	}
	return c
}

func warnings(a, b *Result) []string {
	all := []string{}
	warn := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	for i, r := range []*Result{a, b} {
		name := "AB"[i : i+1]
		if len(r.Settings) == 0 {
			warn("%s records no settings, so they cannot be compared", name)
		}
		if r.Interrupted {
			warn("%s was interrupted", name)
		}
		if r.Load.Generator.Bottleneck {
			warn("the generator was the bottleneck in %s", name)
		}
		if r.Failure != "" || r.Ledger != nil && !r.Ledger.OK() {
			warn("%s failed: %s", name, cmp.Or(r.Failure, "verification failed"))
		}
		if r.Cluster != nil && len(r.Cluster.Changes) > 0 {
			warn("nodes or shard leaders changed during %s", name)
		}
	}
	if a.Cluster != nil && b.Cluster != nil && a.Cluster.Nodes != b.Cluster.Nodes {
		warn("the number of nodes differs: %d in A, %d in B", a.Cluster.Nodes, b.Cluster.Nodes)
	}
	if len(a.Settings) == 0 || len(b.Settings) == 0 {
		return all
	}
	// A setting that only one result has belongs to another workload or release.
	for _, name := range slices.Sorted(maps.Keys(a.Settings)) {
		if other, ok := b.Settings[name]; ok && other != a.Settings[name] {
			warn("%s differs: %s in A, %s in B", name, cmp.Or(a.Settings[name], "unset"), cmp.Or(other, "unset"))
		}
	}
	return all
}
