package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// calibrations complete the variants of a workload, by its figure, with preliminary runs.
var calibrations = map[figure]func(context.Context, *options, []variant) error{
	aging: setHalfLoad, reloaded: setWorkingSet,
}

// setHalfLoad gives all variants the same rate: half of the first one's peak on a new cluster, after a warm-up. It also
// measures the CPU time in a burst of those that report sustainedCPU.
func setHalfLoad(ctx context.Context, o *options, variants []variant) error {
	closedLoop := func(v variant, warmUp, duration time.Duration) (result, error) {
		v.intervals, v.warmUp, v.duration = 1, warmUp, duration
		return measure(ctx, v)
	}
	half := o.rate
	if v := variants[0]; half == 0 {
		fmt.Fprintf(os.Stderr, "measuring the peak rate for %v\n", 2*v.duration)
		peak, err := closedLoop(v, v.duration, v.duration)
		if err != nil {
			return fmt.Errorf("measuring the peak rate: %w", err)
		}
		half = peak[rate] / 2
		fmt.Fprintf(os.Stderr, "sending %s events/s\n", number(half))
	}
	for i, v := range variants {
		variants[i].rate = half
		if !slices.ContainsFunc(v.limits, func(l limit) bool { return l.figure == sustainedCPU }) {
			continue
		}
		burst, err := closedLoop(v, o.warmUp, o.duration)
		if err != nil {
			return fmt.Errorf("measuring a burst: %w", err)
		}
		fmt.Fprintf(os.Stderr, "%s in a burst: %s %s\n", v.label(), number(burst[serverCPU]), serverCPU.unit())
		variants[i].burstCPU = burst[serverCPU]
	}
	return nil
}

// setWorkingSet gives all variants as many keys as fill two thirds of their budgets, at the size that the last one
// reports for a grain with one or two events.
func setWorkingSet(ctx context.Context, _ *options, variants []variant) error {
	v := variants[len(variants)-1]
	v.keys, v.warmUp, v.duration, v.rate = 10_000, 0, 100*time.Millisecond, 50_000
	r, err := measure(ctx, v)
	if err != nil {
		return fmt.Errorf("measuring the size of a grain: %w", err)
	}
	if r[grainBytes] == 0 {
		return fmt.Errorf("the metric %s is 0", grainBytesMetric)
	}
	keys := int(float64(v.nodes*v.budget) * 2 / 3 / r[grainBytes])
	fmt.Fprintf(os.Stderr, "using %d grains of %.0f bytes\n", keys, r[grainBytes])
	for i := range variants {
		variants[i].keys = keys
	}
	return nil
}
