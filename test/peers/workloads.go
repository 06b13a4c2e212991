package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/resources"
	"github.com/granary-dev/granary/loadtest/measurements"
)

const callers = 64

// workload is one table of the report.
type workload struct {
	name, title string
	figure      figure // by which its variants are compared
	variants    []variant
	goals       []goal
}

// goal compares two variants. A target of 0 means that the ratio is only reported.
type goal struct {
	subject, reference string
	target             float64
}

// limit is the target of one of a variant's own figures. Without one, the figure is only reported.
type limit struct {
	figure figure
	target *float64
}

// variant is one row of a table: a system and its load.
type variant struct {
	name   string // the system, then optionally a dash and what is special
	binary binary
	ab     bool // several binaries are compared
	limits []limit
	// figures are reported, and compared by the goals. The default is that of the workload.
	figures  []figure
	features featureLoad // zero in the other workloads
	wallets  walletLoad

	nodes    int  // or stores of the bare pipeline, or a PostgreSQL primary and its standbys
	overHTTP bool // single payments or deposits are sent as JSON over HTTP/1.1
	combined bool // concurrent calls are combined by the client
	indexed  bool // PostgreSQL indexes its events by key
	dir      string
	profile  string // file for a CPU profile

	hostShares int     // the nodes that divide the machine's memory, if more than nodes
	quota      float64 // cores per node; 0 is unlimited
	shards     int     // 0 is the default

	lanes, batch, window int // senders, events per request, and unanswered requests per sender
	keys, payload        int
	cards                bool // card transactions instead of measurements
	app, trained         bool // payments to decidingApp instead; it first gets a history and a model
	small                bool // payments to smallApp instead; the keys are cards, which the history creates
	newCards             bool // the history need not create them all
	overload             bool // open loops above and below the measured rate follow
	compacted            bool // the server of smallApp compacts its data at the end, to measure their size
	sliced               bool // slices of streams for random cards replace the history, and single calls follow
	asked                bool // questions follow the compaction
	background           bool // single calls to smallApp at the rate follow the history, in phases
	seed                 uint64
	rate                 float64 // 0 is a closed loop
	asks                 float64 // calls per second beside the lanes: Authorize with cards
	burstCPU             float64 // server CPU per event in a short run
	history              int     // events to store before the warm-up
	warmUp, duration     time.Duration
	intervals            int // each of the duration
}

func (v variant) system() string {
	system, _, _ := strings.Cut(v.name, "-")
	return system
}

// replicas is the number of servers that store each event.
func (v variant) replicas() float64 { return float64(min(v.nodes, 3)) }

func (v variant) label() string {
	if v.ab {
		return v.name + " (" + v.binary.label + ")"
	}
	return v.name
}

func (v variant) start(ctx context.Context, h *host) (server, error) {
	return map[string]func(context.Context, *host, variant) (server, error){
		"granary": startGranary, "bare": startBare, "redis": startRedis, "postgres": startPostgres,
		"restate": startRestate,
	}[v.system()](ctx, h, v)
}

// as returns a copy for each name.
func (v variant) as(names ...string) (variants []variant) {
	for _, v.name = range names {
		variants = append(variants, v)
	}
	return variants
}

func (v variant) with(change func(*variant)) variant {
	change(&v)
	return v
}

// lasting makes a variant a long run in intervals.
func lasting(d time.Duration, limits []limit) func(*variant) {
	return func(v *variant) {
		v.warmUp, v.intervals, v.limits = 0, max(20, int(d/time.Minute)), limits
		v.duration = d / time.Duration(v.intervals)
	}
}

func workloads(o *options) []workload {
	streams := variant{
		nodes: 1, dir: o.dir, lanes: 4, batch: 100, window: 64, keys: o.keys, payload: 8 + measurements.PaddingBytes,
		seed: o.seed, warmUp: o.warmUp, duration: o.duration, intervals: 1,
	}
	combine := func(v *variant) { v.combined = true }
	calls := streams.with(func(v *variant) { v.lanes, v.batch, v.window = callers, 1, 1 })
	single := calls.with(func(v *variant) { v.lanes = 1 })
	three := streams.with(func(v *variant) { v.nodes = 3 })
	cards := three.with(func(v *variant) { v.cards = true })
	stored := streams.with(func(v *variant) { v.history, v.warmUp = o.history, 0 })
	long := func(limits ...limit) func(*variant) { return lasting(cmp.Or(o.long, 20*time.Minute), limits) }
	// Both sizes have the same nodes, shards and load. A fifth of the cores is left to the generator and the kernel.
	limited := cards.with(func(v *variant) {
		cpus := resources.Current()
		v.hostShares, v.quota, v.shards = 6, 0.8*cpus.CPUs/6, max(32, 2<<bits.Len(uint(cpus.Cores()-1)))
		v.lanes, v.window = 6, 16
	})
	asking := cards.with(func(v *variant) { v.asks = 200 })
	deciding := calls.with(func(v *variant) { v.nodes, v.app, v.lanes, v.batch = o.appNodes, true, 24, appBatch })
	decisions := []limit{{degraded, new(0.0)}, {refused, nil}, {trainings, nil}, {countLag, nil}}
	sustained := []limit{
		{aging, new(2.0)}, {lateCPU, new(300.0)}, {lateWritten, new(6000.0)}, {sustainedCPU, nil}, {backlog, nil},
	}
	paced := calls.with(func(v *variant) {
		v.nodes, v.lanes, v.rate, v.figures = o.appNodes, 48, cmp.Or(o.rate, 200), []figure{p50, p99}
	})
	decided := paced.with(func(v *variant) {
		v.app, v.trained, v.limits = true, true, append([]limit{{p99, new(20.0)}}, decisions...)
	})
	return slices.Concat([]workload{
		{"streams", "Streams of 100 events", rate,
			slices.Concat(streams.as("granary", "bare", "redis", "postgres"),
				streams.with(func(v *variant) { v.indexed = true }).as("postgres-indexed")),
			[]goal{
				{"granary", "bare", 0.8}, {"granary", "redis", 1}, {"granary", "postgres", 1},
				{"granary", "postgres-indexed", 1},
			}},
		{"callers", "64 callers, one event per call", rate,
			slices.Concat(calls.as("granary", "bare", "redis", "postgres"),
				calls.with(combine).as("granary-client", "redis-combined", "postgres-combined")),
			[]goal{
				{"granary", "bare", 0.85}, {"granary-client", "redis", 1.5}, {"granary-client", "postgres", 1},
				{"granary-client", "redis-combined", 1}, {"granary-client", "postgres-combined", 0},
			}},
		{"single", "One caller", p50,
			slices.Concat(single.as("granary", "bare", "redis", "postgres"), single.with(combine).as("granary-client")),
			[]goal{
				{"granary", "redis", 1.1}, {"granary", "postgres", 1.1},
				{"granary-client", "redis", 1.2}, {"granary-client", "postgres", 1.1},
			}},
		{"scale", "Ten times the grains, history and payload", serverCPU,
			slices.Concat(stored.as("granary"),
				stored.with(func(v *variant) { v.keys *= 10 }).as("granary-grains"),
				stored.with(func(v *variant) { v.history *= 10 }).as("granary-history"),
				stored.with(func(v *variant) { v.payload *= 10 }).as("granary-payload")),
			[]goal{
				{"granary-grains", "granary", 1.3}, {"granary-history", "granary", 0}, {"granary-payload", "granary", 4},
			}},
		{"aging", "Card transactions on three nodes at half load, late against early", aging,
			cards.with(long(limit{aging, new(2.0)}, limit{sustainedCPU, new(1.4)}, limit{backlog, nil})).as("granary"), nil},
		{"app-aging", "Decisions of an app at half load, late against early", aging,
			deciding.with(long(slices.Concat(sustained, decisions)...)).as("granary"), nil},
		{"app-decide", "An app's decision against a plain event on idle nodes", p50,
			slices.Concat(decided.as("granary"), paced.as("granary-plain")),
			[]goal{{"granary", "granary-plain", 0}}},
		{"scale-out", "Card transactions on three and six nodes with equal CPU quotas", rate,
			slices.Concat(limited.as("granary"), limited.with(func(v *variant) { v.nodes = 6 }).as("granary-six")),
			[]goal{{"granary-six", "granary", 1.7}}},
		{"authorize", "Authorize against a plain event on three idle nodes", askP50,
			slices.Concat(asking.with(func(v *variant) { v.lanes = 0 }).as("granary"),
				asking.with(func(v *variant) { v.lanes, v.cards = 0, false }).as("granary-plain")),
			[]goal{{"granary", "granary-plain", 1.3}}},
	}, featureWorkloads(o), smallWorkloads(o, calls), clusterWorkloads(o, calls, limited), actorWorkloads(calls))
}

// selectWorkloads applies -workloads and -systems, and repeats Granary's variants for each binary.
func selectWorkloads(o *options) (plan []workload, err error) {
	all, patterns := workloads(o), strings.Split(o.systems, ",")
	used := map[string]bool{"": true}
	selected := func(v variant) bool {
		found := o.systems == ""
		for _, pattern := range patterns {
			if ok, _ := path.Match(pattern, v.name); ok { // a malformed pattern is reported as unused
				found, used[pattern] = true, true
			}
		}
		return found
	}
	for name := range strings.SplitSeq(o.workloads, ",") {
		i := slices.IndexFunc(all, func(w workload) bool { return w.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown or repeated workload %q; see -help", name)
		}
		w := all[i]
		all = slices.Delete(all, i, i+1)
		var variants []variant
		for _, v := range w.variants {
			if !selected(v) {
				continue
			}
			binaries := o.binaries
			if v.system() != "granary" {
				binaries = binaries[len(binaries)-1:] // the newest one runs the bare pipeline
			}
			for _, v.binary = range binaries {
				v.ab = len(binaries) > 1
				variants = append(variants, v)
			}
		}
		if w.variants = variants; len(variants) > 0 {
			plan = append(plan, w)
		}
	}
	for _, pattern := range patterns {
		if !used[pattern] {
			return nil, fmt.Errorf("the selected workloads have no system %q; see -help", pattern)
		}
	}
	if len(plan) == 0 {
		return nil, errors.New("no system is selected")
	}
	return plan, nil
}
