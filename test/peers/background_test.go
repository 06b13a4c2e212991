package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkEndsWithItsPhase(t *testing.T) {
	const limit = time.Minute
	failure := errors.New("failed")
	for name, c := range map[string]struct {
		cancelable  bool
		needs, took time.Duration
		want        error
	}{
		"in time":         {true, time.Second, time.Second, failure},
		"canceled":        {true, time.Hour, limit, nil},
		"runs to its end": {false, time.Hour, time.Hour, failure},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			j := startJob(t.Context(), limit, c.cancelable, func(ctx context.Context) error {
				return errors.Join(sleep(ctx, c.needs), failure)
			})
			<-j.measured
			measured := time.Since(begin)
			err := <-j.done
			if measured != min(c.needs, limit) || j.took != c.took || !errors.Is(err, c.want) {
				t.Errorf("%s: measured for %v, took %v: %v", name, measured, j.took, err)
			}
		})
	}
}

func TestBackgroundReport(t *testing.T) {
	const name = "small-background"
	plan, err := selectWorkloads(&options{workloads: name, binaries: []binary{{label: "old"}, {label: "new"}}})
	if err != nil {
		t.Fatal(err)
	}
	run := func(backfillP99, written float64) []result {
		r := result{writtenBytes: written}
		r.addPhase(quiet, result{p99: 10})
		r.addPhase("backfill", result{answered: 600, p50: 2, p99: backfillP99, degraded: 3, workSeconds: 60, cutOff: 1})
		r.addPhase("split", result{answered: 200, p50: 1, p99: 20, degraded: 1, refused: 7, workSeconds: 1})
		return []result{r}
	}
	runs := map[rowID][]result{{name, "granary (old)"}: run(900, 8000), {name, "granary (new)"}: run(40, 2000)}
	text := (&report{Tables: []table{newTable(plan[0], runs)}}).format(markdown)
	for _, want := range []string{
		"| granary (old) | backfill | 600 | 2.00 | 900 | 90.0 | 3.00 | 0 | cut off at 60.0 |",
		"| granary (new) | split | 200 | 1.00 | 20.0 | 2.00 | 1.00 | 7.00 | 1.00 |",
		"| granary (old) | × quiet p99 | 90.0 | 90.0–90.0 | ≤ 5, missed |",
		"| granary (new) | degraded decisions | 4.00 |",
		"| granary (new) / granary (old) | B written/event | 0.250 |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %s in\n%s", want, text)
		}
	}
}
