package tuning

import (
	"math"
	"time"

	"github.com/granary-dev/granary/actors"
)

// SampleInterval is how often a busy node should call [Controller.Step].
const SampleInterval = 100 * time.Millisecond

const (
	// A window closes once it has windowTurns and windowCommits, or after longestWindow seconds.
	windowTurns, windowCommits = 100, 8
	longestWindow              = 1.0
	// idleTurns is the rate per second below which a node is idle.
	idleTurns = 20
	// headroom is the part of the goal within which latency is free. The rest is for the gateway and for bad luck.
	headroom = 0.8
	// littleBackground is the rate in bytes per second below which background work does not matter.
	littleBackground = MinBackgroundBudget / 2
)

// Sample is what a node did since the previous sample, under the settings that Step returned then.
type Sample struct {
	Elapsed time.Duration
	// CPU is the time that the process used; 0 if unknown.
	CPU   time.Duration
	Turns uint64
	// Background is the number of bytes granted to background work.
	Background uint64
	Commits    actors.Latencies
}

// window is a sum of samples. Times are in seconds.
type window struct {
	elapsed, cpu, turns, background, commits float64
	latencies                                [actors.LatencyBuckets]float64
}

// add adds a sample after multiplying what the window has by keep.
func (w *window) add(s *Sample, keep float64) {
	w.elapsed = w.elapsed*keep + s.Elapsed.Seconds()
	w.cpu = w.cpu*keep + s.CPU.Seconds()
	w.turns = w.turns*keep + float64(s.Turns)
	w.background = w.background*keep + float64(s.Background)
	w.commits = 0
	for i, n := range s.Commits.Buckets {
		w.latencies[i] = w.latencies[i]*keep + float64(n)
		w.commits += w.latencies[i]
	}
}

func (w *window) complete() bool {
	return w.turns >= windowTurns && w.commits >= windowCommits || w.elapsed >= longestWindow
}

func (w *window) idle() bool { return w.turns < idleTurns*w.elapsed || w.commits == 0 }

// p99 interpolates within a bucket, whose bounds differ by up to half.
func (w *window) p99() float64 {
	rest, low := 0.99*w.commits, 0.0
	for i, n := range w.latencies {
		high := float64(actors.LatencyBound(i)) / 1e6
		if n > 0 && n >= rest {
			return low + (high-low)*rest/n
		}
		rest, low = rest-n, high
	}
	return 0
}

// metric is one aspect of the objective.
type metric int

const (
	throughput metric = iota
	latency           // p99 as a multiple of the goal's free part, at least 1
	cpu               // per turn
	background        // as a multiple of littleBackground, at least 1
	metrics
)

// measurement has the logarithm of each metric, so that differences are ratios and outliers weigh less.
type measurement [metrics]float64

func (w *window) measure(goal time.Duration) measurement {
	return measurement{
		throughput: math.Log(w.turns / w.elapsed),
		latency:    math.Log(max(1, w.p99()/(headroom*goal.Seconds()))),
		cpu:        math.Log(max(w.cpu/w.turns, 1e-9)),
		background: math.Log(max(1, w.background/w.elapsed/littleBackground)),
	}
}

// tight reports whether latency is near or above the goal.
func (m measurement) tight() bool { return m[latency] > criteria[latency].tolerance }

func (m measurement) missesGoal() bool { return m[latency] > -math.Log(headroom) }
