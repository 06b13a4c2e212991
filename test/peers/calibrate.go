package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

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
