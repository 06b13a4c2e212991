package node_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/internal/cluster/metrics"
	"github.com/granary-dev/granary/internal/cluster/tuner"
	"github.com/granary-dev/granary/internal/cluster/tuning"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

const (
	tuningGoal   = 20 * time.Millisecond
	learningTime = 15 * time.Second
	tuningRounds = 7
	tuningSlice  = 600 * time.Millisecond
)

// probeEvents makes events with random padding for 10,000 probes.
type probeEvents struct {
	random *rand.Rand
	events []actors.Event
}

func newProbeEvents(padding int) *probeEvents {
	kind, _ := builtin.Kind("probe")
	typ, _ := kind.Event("Measured")
	source := rand.NewChaCha8([32]byte{})
	m := &probeEvents{random: rand.New(source)}
	for i := range 10000 {
		msg := &probev1.Measured{Amount: 1, Padding: make([]byte, padding)}
		_, _ = source.Read(msg.Padding)
		payload, _ := typ.Append(nil, msg)
		m.events = append(m.events, actors.Event{Kind: kind, Key: strconv.Itoa(i), Type: typ, Message: msg, Payload: payload})
	}
	return m
}

func (m *probeEvents) next() actors.Event { return m.events[m.random.IntN(len(m.events))] }

// phase is single events at a fixed rate per second or, without a rate, as many batches of 100 as the node takes.
type phase struct {
	name string
	rate float64
}

// figures are the result of one slice. Latency runs from Publish to the acknowledgement.
type figures struct{ perSecond, cpuMicros, p99Millis float64 }

func (p phase) run(b *testing.B, n *node.Node, events *probeEvents, d time.Duration) figures {
	var mu sync.Mutex
	var latencies []time.Duration
	var pending sync.WaitGroup
	window := make(chan struct{}, 4096)
	if p.rate == 0 {
		window = make(chan struct{}, 32)
	}
	send := func(shard uint64, batch []actors.Event) {
		window <- struct{}{}
		pending.Add(1)
		at := time.Now()
		err := n.Publish(b.Context(), shard, &actors.Batch{Events: batch, Done: func(done *actors.Batch) {
			if done.Refused != actors.Folded {
				b.Error(done.Why)
			}
			mu.Lock()
			latencies = append(latencies, time.Since(at))
			mu.Unlock()
			<-window
			pending.Done()
		}}, true)
		if err != nil {
			b.Fatal(err)
		}
	}
	open := map[uint64][]actors.Event{}
	start, cpu, turns := time.Now(), metrics.CPUTime(), n.Stats().Turns
	for due := start; time.Since(start) < d; {
		e := events.next()
		shard := n.Table().Shard("", e.Kind.Name, e.Key)
		if p.rate > 0 { // Poisson arrivals
			due = due.Add(time.Duration(events.random.ExpFloat64() / p.rate * 1e9))
			time.Sleep(time.Until(due))
			send(shard, []actors.Event{e})
		} else if open[shard] = append(open[shard], e); len(open[shard]) == 100 {
			send(shard, open[shard])
			open[shard] = make([]actors.Event, 0, 100)
		}
	}
	pending.Wait()
	count := float64(n.Stats().Turns - turns)
	slices.Sort(latencies)
	return figures{count / time.Since(start).Seconds(), (metrics.CPUTime() - cpu).Seconds() * 1e6 / count,
		latencies[len(latencies)*99/100].Seconds() * 1e3}
}

// score is higher for better figures: throughput without a fixed rate, otherwise events per CPU time.
func (p phase) score(f figures) float64 {
	if p.rate == 0 {
		return f.perSecond
	}
	return 1 / f.cpuMicros
}

func medianFigures(all []figures) figures {
	median := func(of func(figures) float64) float64 {
		slices.SortFunc(all, func(a, b figures) int { return cmp.Compare(of(a), of(b)) })
		return of(all[len(all)/2])
	}
	return figures{median(func(f figures) float64 { return f.perSecond }),
		median(func(f figures) float64 { return f.cpuMicros }), median(func(f figures) float64 { return f.p99Millis })}
}

// BenchmarkTuning reports the score of self-tuning divided by that of the best fixed setting, for each phase. It
// ignores b.N and takes about 150 s. All settings run on one node in shuffled slices, so that they see the same store
// and machine. The controller learns first, and its later trials count against it.
func BenchmarkTuning(b *testing.B) {
	grid := []node.TuningOptions{{LatencyGoal: tuningGoal},
		{CommitDelay: tuning.NoDelay, BatchSize: 64 << 10},
		{CommitDelay: 600 * time.Microsecond, BatchSize: 16 << 10},
		{CommitDelay: 600 * time.Microsecond, BatchSize: 64 << 10},
		{CommitDelay: 600 * time.Microsecond, BatchSize: 256 << 10},
		{CommitDelay: 2 * time.Millisecond, BatchSize: 64 << 10},
		{CommitDelay: 5 * time.Millisecond, BatchSize: 64 << 10},
		{CommitDelay: 5 * time.Millisecond, BatchSize: 256 << 10}}
	n := testnode.Start(b, node.Options{DataDir: b.TempDir(), Shards: node.DefaultShards, Tuning: grid[1]})
	defer n.Kill()
	events, learner := newProbeEvents(32), tuner.New(grid[0], n.Engine(), metrics.CPUTime)
	measure := func(p phase, setting int, d time.Duration) figures {
		if setting > 0 {
			tuner.New(grid[setting], n.Engine(), metrics.CPUTime) // applies the pins
			return p.run(b, n, events, d)
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		running.Go(func() { learner.Run(ctx) })
		return p.run(b, n, events, d)
	}
	for _, p := range []phase{{"trickle", 1000}, {"burst", 20000}, {"bulk", 0}} {
		measure(p, 0, learningTime)
		results := make([][]figures, len(grid))
		for range tuningRounds {
			for _, setting := range events.random.Perm(len(grid)) {
				results[setting] = append(results[setting], measure(p, setting, tuningSlice))
			}
		}
		b.ReportMetric(p.compare(grid, results), p.name+"-ratio")
		fmt.Printf("%v\n\n", learner.Report())
	}
}

// compare prints the medians and returns the ratio. At a fixed rate, a setting that misses the goal does not count,
// unless all do; if only self-tuning misses it, the ratio is 0.
func (p phase) compare(grid []node.TuningOptions, results [][]figures) float64 {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	defer table.Flush()
	fmt.Fprintf(table, "%s\tevents/s\tCPU µs/event\tp99 ms\t\n", p.name)
	var medians []figures
	for i, o := range grid {
		f, name := medianFigures(results[i]), fmt.Sprintf("%v, %d KiB", max(o.CommitDelay, 0), o.BatchSize>>10)
		if medians = append(medians, f); i == 0 {
			name = "self-tuning"
		}
		fmt.Fprintf(table, "%s\t%.0f\t%.2f\t%.1f\t\n", name, f.perSecond, f.cpuMicros, f.p99Millis)
	}
	misses := func(f figures) bool { return p.rate > 0 && f.p99Millis > tuningGoal.Seconds()*1e3 }
	rivals := slices.DeleteFunc(slices.Clone(medians[1:]), misses)
	if len(rivals) == 0 {
		rivals = medians[1:]
	} else if misses(medians[0]) {
		return 0
	}
	best := slices.MaxFunc(rivals, func(a, b figures) int { return cmp.Compare(p.score(a), p.score(b)) })
	return p.score(medians[0]) / p.score(best)
}
