package main

import (
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// figure names a measured quantity, as in the JSON output.
type figure string

const (
	rate         figure = "events_per_second"
	p50          figure = "p50_ms"
	p99          figure = "p99_ms"
	serverCPU    figure = "server_us_per_event"
	generatorCPU figure = "generator_us_per_event"
	cores        figure = "server_cores"
	allocs       figure = "allocs_per_event"
	allocBytes   figure = "alloc_bytes_per_event"
	memory       figure = "peak_memory_mib"
	aging        figure = "p99_late_to_early"
	sustainedCPU figure = "server_us_sustained_to_burst"
	backlog      figure = "backlog_events"
	sealingDebt  figure = "sealing_debt"
	sealed       figure = "sealed_segments"
	snapshots    figure = "snapshots_per_1000_events"
	askP50       figure = "authorize_p50_ms"
	askP99       figure = "authorize_p99_ms"
	refused      figure = "refused_calls"

	degraded  figure = "degraded_decisions"
	trainings figure = "trainings"
	countLag  figure = "count_lag_seconds"

	// Bytes are per replica, and late is the second half of a long run.
	writtenBytes figure = "written_bytes_per_event"
	logBytes     figure = "log_bytes_per_event"
	storedBytes  figure = "stored_bytes_per_event"
	memoryBytes  figure = "peak_memory_bytes_per_event"
	cardHeap     figure = "heap_bytes_per_card"
	lateCPU      figure = "late_server_us_per_event"
	lateWritten  figure = "late_written_bytes_per_event"

	medianP99     figure = "p99_ms_median_interval"
	worstP99      figure = "p99_ms_worst_interval"
	worstToMedian figure = "p99_worst_to_median"

	slowdown    figure = "p99_to_quiet"
	answered    figure = "answered_events"
	workSeconds figure = "work_seconds"
	cutOff      figure = "work_cut_off" // 1 or 0

	callerRate      figure = "calls_per_second"
	callerCPU       figure = "server_us_per_call"
	callP50         figure = "call_p50_ms"
	outcomeSeconds  figure = "count_by_outcome_seconds"
	shopSeconds     figure = "sum_by_shop_seconds"
	daySeconds      figure = "count_by_outcome_and_day_seconds"
	fraudSeconds    figure = "fraud_by_shop_and_week_seconds"
	deviceSeconds   figure = "one_device_seconds"
	backtestSeconds figure = "backtest_seconds"

	peerFrames      figure = "peer_frames_per_event"
	peerMessages    figure = "peer_messages_per_event"
	capacity        figure = "capacity_per_second"
	goodput2x       figure = "goodput_to_capacity_at_2x"
	goodput4x       figure = "goodput_to_capacity_at_4x"
	lateCalls2x     figure = "late_call_share_at_2x"
	lateCalls4x     figure = "late_call_share_at_4x"
	recoverySeconds figure = "overload_recovery_seconds"

	readP50  figure = "read_p50_ms"
	readRate figure = "reads_per_second"
	busyP50  figure = "busy_read_p50_ms"
	busyRate figure = "busy_reads_per_second"
)

// in names the figure of one interval of a long run.
func (f figure) in(interval int) figure { return figure(fmt.Sprintf("%s_interval_%02d", f, interval)) }

// beside names the figure of one phase of small-background.
func (f figure) beside(phase string) figure { return f + "_" + figure(phase) }

func (f figure) unit() string {
	if whole, interval, ok := strings.Cut(string(f), "_interval_"); ok {
		return figure(whole).unit() + " in interval " + strings.TrimPrefix(interval, "0")
	}
	return map[figure]string{
		rate: "events/s", p50: "ms p50", p99: "ms p99", serverCPU: "server µs/event", cores: "cores",
		allocs: "allocs/event", aging: "× early p99", sustainedCPU: "× burst CPU", backlog: "events behind",
		askP99: "ms Authorize p99", refused: "refused calls",
		degraded: "degraded decisions", trainings: "trainings", countLag: "s until all are counted",
		readP50: "ms p50 per read", readRate: "reads/s", busyP50: "ms p50 per busy read", busyRate: "busy reads/s",
		memory: "peak MiB", logBytes: "B of log/event", callerCPU: "server µs/call of 64 callers",
		callerRate: "calls/s of 64 callers", callP50: "ms p50 of one caller", outcomeSeconds: "s to count by outcome",
		shopSeconds: "s to sum by shop", deviceSeconds: "s for one device", backtestSeconds: "s to backtest a rule",
		daySeconds: "s to count by outcome and day", fraudSeconds: "s for fraud by shop and week",
		storedBytes: "B stored/event", cardHeap: "B of heap/card", lateCPU: "late server µs/event",
		lateWritten: "late B written/event", writtenBytes: "B written/event", allocBytes: "B allocated/event",
		medianP99: "ms p99 of the median interval", worstP99: "ms p99 of the worst interval",
		worstToMedian: "× median interval's p99", slowdown: "× quiet p99", workSeconds: "s of work", cutOff: "cut off",
		sealed: "segments sealed", snapshots: "snapshots/1,000 events",
		peerFrames: "frames/event", peerMessages: "peer messages/event",
		capacity: "decisions/s of capacity", recoverySeconds: "s to recover",
		goodput2x: "of the capacity at 2×", goodput4x: "of the capacity at 4×",
	}[f]
}

func (f figure) higherIsBetter() bool {
	return slices.Contains([]figure{rate, callerRate, readRate, busyRate, capacity, goodput2x, goodput4x, sealed}, f)
}

// inEachRun reports whether the lowest run must meet a target, and not only the median.
func (f figure) inEachRun() bool { return f == goodput2x || f == goodput4x }

// result holds the figures of one run. Those that do not apply are absent.
type result map[figure]float64

type rowID struct{ workload, label string }

type report struct {
	Machine  string            `json:"machine"`
	Versions map[string]string `json:"versions"`
	Seconds  float64           `json:"seconds_per_run"`
	Keys     int               `json:"keys"`
	Seed     uint64            `json:"seed"`
	Tables   []table           `json:"workloads"`
}

type table struct {
	Name   string  `json:"name"`
	Title  string  `json:"title"`
	Figure figure  `json:"figure"`
	Rows   []row   `json:"systems"`
	Ratios []ratio `json:"ratios"`
}

type row struct {
	Name    string             `json:"name"`
	Summary map[figure]summary `json:"summary"`
	Runs    []result           `json:"runs"`
}

type summary struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// ratio summarizes the ratios of runs in the same round, which cancels the machine's drift between rounds.
type ratio struct {
	Subject   string `json:"subject"`
	Reference string `json:"reference,omitempty"`
	Figure    figure `json:"figure"`
	summary
	Target float64 `json:"target,omitempty"` // a minimum for rates, otherwise a maximum
	Met    *bool   `json:"met,omitempty"`
}

func summarize(values []float64) summary {
	s := slices.Sorted(slices.Values(values))
	return summary{(s[(len(s)-1)/2] + s[len(s)/2]) / 2, s[0], s[len(s)-1]}
}

func newReport(o *options, plan []workload, runs map[rowID][]result) *report {
	r := &report{
		Machine: machine(), Versions: map[string]string{}, Seconds: o.duration.Seconds(), Keys: o.keys, Seed: o.seed,
	}
	for _, w := range plan {
		if t := newTable(w, runs); len(t.Rows) > 0 {
			r.Tables = append(r.Tables, t)
		}
		for _, v := range w.variants {
			r.addVersion(v)
		}
	}
	return r
}

func newTable(w workload, runs map[rowID][]result) table {
	t := table{Name: w.name, Title: w.title, Figure: w.figure}
	runsOf := func(label string) []result { return runs[rowID{w.name, label}] }
	compare := func(subject, reference string, f figure, target *float64) {
		var ratios []float64
		for i, run := range runsOf(subject) {
			if _, measured := run[f]; !measured && f == backtestSeconds {
				continue
			}
			if others := runsOf(reference); reference == "" {
				ratios = append(ratios, run[f])
			} else if i < len(others) && others[i][f] > 0 {
				ratios = append(ratios, run[f]/others[i][f])
			}
		}
		if len(ratios) == 0 {
			return
		}
		r := ratio{Subject: subject, Reference: reference, Figure: f, summary: summarize(ratios)}
		if target != nil {
			judged := r.Median
			if f.inEachRun() {
				judged = r.Min
			}
			r.Target, r.Met = *target, new(judged == *target || judged > *target == f.higherIsBetter())
		}
		t.Ratios = append(t.Ratios, r)
	}
	for _, v := range w.variants {
		if len(runsOf(v.label())) == 0 {
			continue
		}
		t.Rows = append(t.Rows, newRow(v.label(), runsOf(v.label())))
		for _, l := range v.limits {
			compare(v.label(), "", l.figure, l.target)
		}
		compared := []figure{w.figure}
		if v.figures != nil {
			compared = v.figures
			for _, f := range compared {
				compare(v.label(), "", f, nil)
			}
		}
		for _, g := range w.goals {
			var target *float64
			if g.target > 0 {
				target = &g.target
			}
			for _, other := range w.variants {
				if g.subject == v.name && g.reference == other.name && (!other.ab || other.binary.label == v.binary.label) {
					for _, f := range compared {
						compare(v.label(), other.label(), f, target)
					}
				}
			}
		}
		first := w.variants[slices.IndexFunc(w.variants, func(other variant) bool { return other.name == v.name })]
		if first.label() != v.label() {
			all := append([]figure{w.figure, serverCPU, allocs}, v.figures...)
			for i, f := range all {
				if !slices.Contains(all[:i], f) {
					compare(v.label(), first.label(), f, nil)
				}
			}
		}
	}
	return t
}

func newRow(name string, runs []result) row {
	r := row{name, map[figure]summary{}, runs}
	for f := range runs[0] {
		var values []float64
		for _, run := range runs {
			values = append(values, run[f])
		}
		r.Summary[f] = summarize(values)
	}
	return r
}

func (r *report) addVersion(v variant) {
	name, program, arg := v.system(), v.binary.path, "version"
	switch name {
	case "bare":
		return
	case "granary":
		v.name = name
		name = v.label()
	default:
		program, _ = findProgram(name) // checked before the first run
		arg = "--version"
	}
	if r.Versions[name] == "" {
		out, _ := exec.Command(program, arg).Output() // an unknown version stays empty
		r.Versions[name], _, _ = strings.Cut(string(out), "\n")
	}
}

func machine() string {
	text := fmt.Sprintf("%d cores", runtime.NumCPU())
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if cpus, _ := fs.CPUInfo(); len(cpus) > 0 && cpus[0].ModelName != "" {
			text += ", " + cpus[0].ModelName
		}
	}
	return text
}
