package main

import (
	"context"
	"flag"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var granaryPath = flag.String("granary", "", "absolute `path` of a binary, for the tests with real servers")

// scriptedDecisions returns a real server's decisions on scriptedPayments.
func scriptedDecisions(t *testing.T, system string) []decision {
	t.Helper()
	h, err := newHost(os.TempDir()) // as root, PostgreSQL runs as a user that cannot reach t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		err := h.close(err)
		if err != nil {
			t.Fatal(err)
		}
	}()
	v := variant{name: system, binary: binary{path: *granaryPath}, small: true, nodes: 1, lanes: 1, batch: 1}
	s, err := v.start(t.Context(), h)
	if err != nil {
		return nil
	}
	decisions, err := decideAll(t.Context(), s.(smallServer), scriptedPayments(), 1)
	return decisions
}

func TestPeersDecideAsGranary(t *testing.T) {
	if *granaryPath == "" {
		t.Skip("needs real servers; run make test-peers")
	}
	payments, granary, redis := scriptedPayments(), scriptedDecisions(t, "granary"), scriptedDecisions(t, "redis")
	rules, postgres := map[string]int{}, scriptedDecisions(t, "postgres")
	for i, g := range granary {
		for name, r := range map[string]decision{"Redis": redis[i], "PostgreSQL": postgres[i]} {
			const fresh = deviceCards + 1 // the shop's features follow
			if g.outcome != r.outcome || g.rule != r.rule || !slices.Equal(g.values[:fresh], r.values[:fresh]) {
				t.Fatalf("%s: Granary decided %v, and %s %v", payments[i].json(), g, name, r)
			}
		}
		rules[g.rule]++
	}
	if min(rules[""], rules["burst"], rules["ring"]) < 20 {
		t.Errorf("decisions by rule: %v", rules)
	}

	const retry, shopMean = 24, 12
	for want, fault := range map[string]func(d []decision){
		"":               func([]decision) {},
		"card.tries_10m": func(d []decision) { d[200].values[cardTries10m] = int64(9) },
		"shop.mean":      func(d []decision) { d[200].values[shopMean] = 0.5 },
		"want decline":   func(d []decision) { d[115].outcome = "approve" },
		"the retry of":   func(d []decision) { d[retry] = d[retry-1] },
		"has only 3":     func(d []decision) { d[0].values = d[0].values[:3] },
	} {
		decisions := slices.Clone(redis)
		for i := range decisions {
			decisions[i].values = slices.Clone(redis[i].values)
		}
		fault(decisions)
		err := checkDecisions(payments, decisions, false)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSmallHistoryCreatesEveryCardAndDevice(t *testing.T) {
	v := variant{small: true, keys: 1234, lanes: 1, window: 1, rate: 1}
	cards, devices := map[string]bool{}, map[string]bool{}
	dial := func(context.Context) (writer, error) { return nil, nil } // the sender is replaced
	l, err := newLoad(t.Context(), nil, v, &fakeServer{connections: connections{v: v, dial: dial}})
	if err != nil {
		t.Fatal(err)
	}
	l.senders[0] = func(b batch, done func(error)) {
		for _, p := range b.fields {
			cards[p.card], devices[p.device] = true, true
		}
		done(nil)
	}
	f := newAppFeed(v)
	err = l.store(t.Context(), f, v.keys)
	if err != nil || len(cards) != v.keys || len(devices) != v.keys || f.unique != int64(v.keys) || l.rate != v.rate {
		t.Errorf("%d cards and %d devices from %d payments, rate %v: %v", len(cards), len(devices), f.unique, l.rate, err)
	}
}

func TestSoakReportsEachMinute(t *testing.T) {
	plan, err := selectWorkloads(&options{workloads: "small-soak", binaries: []binary{{}}})
	if err != nil {
		t.Fatal(err)
	}
	if v := plan[0].variants[0]; v.intervals != 30 || v.duration.Minutes() != 1 {
		t.Errorf("%d intervals of %v", v.intervals, v.duration)
	}
	run := result{serverCPU: 250, writtenBytes: 5000, storedBytes: 900, memoryBytes: 700, cardHeap: 1500}
	for i := 1; i <= 30; i++ {
		run[rate.in(i)], run[p99.in(i)], run[serverCPU.in(i)] = 3000, float64(i), 250
	}
	run.addWorstInterval(30)
	r := &report{Tables: []table{newTable(plan[0], map[rowID][]result{{"small-soak", "granary"}: {run}})}}
	for _, want := range []string{
		"| granary | 250 | 5,000 | 900 | 700 | 1,500 |", "| 1 | 3,000 | 1.00 | 250 |", "| 30 | 3,000 | 30.0 | 250 |",
		"median interval | 15.5 |", "worst interval | 30.0 |", "| 1.94–1.94 | ≤ 3, met |", "| degraded decisions |",
	} {
		if text := r.format(markdown); !strings.Contains(text, want) {
			t.Errorf("missing %s in\n%s", want, text)
		}
	}
}

func TestDataSizeLeavesOutTheWAL(t *testing.T) {
	dir := t.TempDir()
	err := os.Mkdir(filepath.Join(dir, "segments"), 0o755)
	if err != nil {
		t.Fatal(err)
	}
	for name, size := range map[string]int{"000001.log": 1000, "000002.sst": 20, "segments/1.seg": 3} {
		err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o644)
		if err != nil {
			t.Fatal(err)
		}
	}
	size, err := dataSize(dir)
	if size != 23 || err != nil {
		t.Errorf("got %v, %v", size, err)
	}
}

const heapProfile = `heap profile: 4: 100663424 [9: 100664000] @ heap/1048576
1: 67108864 [1: 67108864] @ 0x1 0x2
#	0x1	github.com/cockroachdb/pebble/v2/internal/manual.New+0x1	manual_nocgo.go:1

1: 33554432 [1: 33554432] @ 0x3 0x4
#	0x3	main.large+0x1	main.go:1
#	0x4	github.com/cockroachdb/pebble/v2.(*DB).Get+0x1	db.go:1

2: 128 [7: 448] @ 0x5
#	0x5	main.small+0x1	main.go:2


# runtime.MemStats
# Alloc = 1
`

func TestHeapSize(t *testing.T) {
	const want = 32<<20 + 2*512<<10 // a sample of a small object stands for the bytes between two samples
	size, err := heapSize(heapProfile)
	if err != nil || math.Abs(size-want) > 100 {
		t.Errorf("got %v, want %v: %v", size, want, err)
	}
}

func FuzzHeapSize(f *testing.F) {
	f.Add(heapProfile)
	f.Add("heap profile: 0: 0 [0: 0] @ heap/0\n1: 1\n")
	f.Fuzz(func(t *testing.T, profile string) {
		size, _ := heapSize(profile)
		if !(size >= 0) || math.IsInf(size, 0) {
			t.Errorf("got %v", size)
		}
	})
}
