package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"

	"golang.org/x/sync/errgroup"
)

// streamSlices is the number of consecutive slices of payments. Together they have two payments per card.
const streamSlices = 5

// measureSlices streams payments into an empty server, and reports the cost of each slice and of all together.
func (l *load) measureSlices(ctx context.Context, f *appFeed, s server, h *host) (result, error) {
	first, err := l.sample(ctx, s, h)
	if err != nil {
		return nil, err
	}
	r, samples := result{}, []sample{first}
	for i := 1; i <= streamSlices; i++ {
		var profiler errgroup.Group
		if o, ok := s.(observer); ok && l.profile != "" {
			file := strings.Replace(l.profile, ".pprof", fmt.Sprintf("-slice-%d.pprof", i), 1)
			profiler.Go(func() error { return o.profile(ctx, file, l.duration) })
		}
		err := l.store(ctx, f, i*dailyPayments*l.keys/streamSlices)
		if err != nil {
			return nil, err
		}
		c, err := l.sample(ctx, s, h)
		if err == nil {
			err = profiler.Wait()
		}
		if err != nil {
			return nil, err
		}
		samples = append(samples, c)
		fmt.Fprintf(os.Stderr, "\n  slice %d of %d: %s; ", i, streamSlices, r.addInterval(i, samples, 0))
	}
	maps.Copy(r, samples[streamSlices].since(first))
	if l.system() == "postgres" { // its memory is shared between processes
		return r, nil
	}
	r[memory], err = h.peakMiB()
	r[memoryBytes] = r[memory] * (1 << 20) / float64(f.unique)
	return r, err
}

// measureCalls adds the figures of single calls, each with a connection of its own.
func (l *load) measureCalls(ctx context.Context, f *appFeed, s server, h *host, r result) error {
	l.batch, l.senders = 1, nil
	for lane := range callers {
		send, err := s.connect(ctx, lane)
		if err != nil {
			return err
		}
		l.senders = append(l.senders, send)
	}
	for _, l.lanes = range []int{callers, 1} {
		l.feeds = f.feeds(l.lanes, l.batch)
		l.profile = strings.Replace(l.profile, ".pprof", fmt.Sprintf("-%d.pprof", l.lanes), 1)
		calls, err := l.observe(ctx, s, h)
		if err != nil {
			return err
		}
		if l.lanes == 1 {
			r[callP50] = calls[p50]
		} else {
			r[callerRate], r[callerCPU] = calls[rate], calls[serverCPU]
		}
	}
	return nil
}
