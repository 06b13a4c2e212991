package metrics

import "testing"

func TestThrashing(t *testing.T) {
	var th thrashing
	for i, step := range []struct {
		seconds        int
		reloads, turns float64
		want           bool
	}{
		{100, 5, 5, false}, {100, 900, 10_000, false}, {29, 1000, 10_000, false}, {1, 1000, 10_000, true},
		{29, 0, 10_000, true}, {1, 0, 10_000, false},
	} {
		for range step.seconds {
			if got := th.update(1, step.reloads, step.turns); got != step.want {
				t.Fatalf("step %d: got %t", i, got)
			}
		}
	}
}
