package main

import (
	"context"
	"encoding/xml"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/loadtest/measurements"
)

// fakeServer folds in memory, after fault has changed the events of its first write.
type fakeServer struct {
	connections
	totals []total
}

func (s *fakeServer) read(_ context.Context, keys []uint32) (totals []total, err error) {
	for _, key := range keys {
		totals = append(totals, s.totals[key])
	}
	return totals, nil
}

func TestRecount(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	type events = []measurements.Measurement
	for name, fault := range map[string]func(events) events{
		"intact":     func(e events) events { return e },
		"lost":       func(e events) events { return e[1:] },
		"duplicated": func(e events) events { return append(e[:1:1], e...) },
		"altered":    func(e events) events { e[0].Amount++; return e },
	} {
		for _, cards := range []bool{false, true} {
			v := variant{lanes: 2, batch: 10, window: 4, keys: 64, cards: cards, duration: time.Millisecond, intervals: 1}
			s := &fakeServer{totals: make([]total, v.keys)}
			var first sync.Once
			s.connections = connections{v: v, dial: func(context.Context) (writer, error) {
				return func(e events) error {
					first.Do(func() { e = fault(e) })
					for _, m := range e {
						s.totals[m.Probe].add(m.Amount)
					}
					return nil
				}, nil
			}}
			r, err := drive(t.Context(), v, s, &host{})
			if name == "intact" && (err != nil || r[rate] <= 0) {
				t.Errorf("intact, cards %v: %v, %v", cards, r, err)
			}
			if name != "intact" && (err == nil || !strings.Contains(err.Error(), "recount: 1 of 64 keys differ")) {
				t.Errorf("%s event, cards %v: got %v", name, cards, err)
			}
		}
	}
}

// Card transactions load the lanes unequally. On virtual time, any latency of an instant server is the generator's.
func TestPacingAddsNoLatency(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	for _, cards := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			v := variant{lanes: 4, batch: 10, window: 4, keys: 64, cards: cards, rate: 200, duration: time.Minute,
				intervals: 1}
			s := &fakeServer{totals: make([]total, v.keys)}
			s.connections = connections{v: v, dial: func(context.Context) (writer, error) {
				return func(events []measurements.Measurement) error {
					for _, m := range events {
						s.totals[m.Probe].add(m.Amount)
					}
					return nil
				}, nil
			}}
			if r, err := drive(t.Context(), v, s, &host{}); err != nil || r[p99] > 1 || r[rate] < 198 || r[rate] > 202 {
				t.Errorf("cards %v: p99 %v ms at %v events/s, %v", cards, r[p99], r[rate], err)
			}
		})
	}
}

// A server that handles half of the rate falls behind by the other half.
func TestIntervalsShowBacklog(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	synctest.Test(t, func(t *testing.T) {
		plan, err := selectWorkloads(&options{workloads: "aging", long: 30 * time.Minute, keys: 64,
			binaries: []binary{{}}})
		if err != nil {
			t.Fatal(err)
		}
		v := plan[0].variants[0]
		v.lanes, v.batch, v.window, v.rate, v.burstCPU = 1, 10, 1, 20, 1
		s := &fakeServer{totals: make([]total, v.keys)}
		s.connections = connections{v: v, dial: func(context.Context) (writer, error) {
			return func(events []measurements.Measurement) error {
				time.Sleep(time.Second)
				for _, m := range events {
					s.totals[m.Probe].add(m.Amount)
				}
				return nil
			}, nil
		}}
		r, err := drive(t.Context(), v, s, &host{})
		if err != nil {
			t.Fatal(err)
		}
		for f, want := range map[figure]float64{
			backlog.in(2): 1200, backlog.in(30): 18_000, backlog: 18_000, rate.in(2): 10, p99.in(2): 60_000, aging: 15,
		} {
			if math.Abs(r[f]/want-1) > 0.02 {
				t.Errorf("%s is %v, want %v", f, r[f], want)
			}
		}
	})
}

func TestQuotaNeedsCgroup(t *testing.T) {
	root := t.TempDir()
	_, err := newCgroup([]string{root, filepath.Join(root, "missing")}, 0.5)
	if left, _ := os.ReadDir(root); err == nil || !strings.Contains(err.Error(), "writable cgroup") || len(left) > 0 {
		t.Errorf("got %v, and left %v", err, left)
	}
}

func TestRecountDetectsOrderAndMissingRecords(t *testing.T) {
	sent := []total{{records: 2, count: 2, sum: 3, last: 2}}
	for _, stored := range []total{{2, 2, 3, 1}, {1, 2, 3, 2}} {
		if recount(t.Context(), &fakeServer{totals: []total{stored}}, sent, true) == nil {
			t.Errorf("%+v passed for %+v", stored, sent[0])
		}
	}
}

// The bare pipeline's batches are regrouped, but each key must get the same events in the same order.
func TestSystemsGetTheSameEvents(t *testing.T) {
	draw := func(system string, batches int) map[uint32][]measurements.Measurement {
		byKey := map[uint32][]measurements.Measurement{}
		for _, next := range newFeeds(t.Context(), variant{name: system, lanes: 4, batch: 10, keys: 100, seed: 7}) {
			for range batches {
				for _, m := range next(nil).events {
					byKey[m.Probe] = append(byKey[m.Probe], m)
				}
			}
		}
		return byKey
	}
	bare, granary := draw("bare", 100), draw("granary", 200)
	if len(bare) != 100 {
		t.Fatalf("%d of 100 keys got events", len(bare))
	}
	for key, events := range bare {
		for i, m := range events {
			if m != granary[key][i] {
				t.Fatalf("event %d of key %d: %v and %v", i, key, m, granary[key][i])
			}
		}
	}
}

func TestReport(t *testing.T) {
	o := &options{workloads: "streams,single,app-decide", binaries: []binary{{label: "A"}, {label: "<B>"}}}
	plan, err := selectWorkloads(o)
	if err != nil {
		t.Fatal(err)
	}
	runs := map[rowID][]result{
		{"streams", "granary (A)"}:   {{rate: 1000}, {rate: 3000}, {rate: 1400}},
		{"streams", "granary (<B>)"}: {{rate: 1800}, {rate: 3600}, {rate: 2100}},
		{"streams", "bare"}:          {{rate: 2000}, {rate: 4000}, {rate: 2000}},
		{"single", "granary (A)"}:    {{p50: 0.6}},
		{"single", "redis"}:          {{p50: 0.4}},

		{"app-decide", "granary (A)"}:   {{p50: 4, degraded: 89}},
		{"app-decide", "granary (<B>)"}: {{p50: 4, degraded: 0}},
	}
	r := &report{Tables: []table{newTable(plan[0], runs), newTable(plan[1], runs), newTable(plan[2], runs)}}
	text := r.format(markdown)
	for _, want := range []string{
		"| streams | granary (A) | 1,400 events/s | 1,000–3,000 |",
		"| granary (A) / bare | events/s | 0.700 | 0.500–0.750 | ≥ 0.8, missed |",
		"| granary (<B>) / bare | events/s | 0.900 | 0.900–1.05 | ≥ 0.8, met |",
		"| granary (<B>) / granary (A) | events/s | 1.50 | 1.20–1.80 | - |",
		"| granary (A) / redis | ms p50 | 1.50 | 1.50–1.50 | ≤ 1.1, missed |",
		"| granary (A) | degraded decisions | 89.0 | 89.0–89.0 | ≤ 0, missed |",
		"| granary (<B>) | degraded decisions | 0 | 0–0 | ≤ 0, met |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %s in\n%s", want, text)
		}
	}
	var chart struct {
		Bars []struct{} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(r.chart()), &chart); err != nil || len(chart.Bars) != 2*len(runs) {
		t.Errorf("the chart has %d bars: %v", len(chart.Bars), err)
	}
}
