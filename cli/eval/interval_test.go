package eval

import (
	"math"
	"strconv"
	"strings"
	"testing"
)

func estimateMean(g grouping, value func(i int) float64) estimate {
	return g.bootstrap(func(weights []int) []float64 {
		var sum, n float64
		for i, w := range weights {
			sum, n = sum+float64(w)*value(i), n+float64(w)
		}
		return []float64{sum / n}
	})[0]
}

// groupsOf returns equal groups of consecutive cases.
func groupsOf(groups, size int) grouping {
	keys := make([]int, groups*size)
	for i := range keys {
		keys[i] = i / size
	}
	return groupBy(keys, strconv.Itoa)
}

func TestIntervalMatchesNormalApproximation(t *testing.T) {
	// Copies of a case within its group add no information.
	for _, size := range []int{1, 9} {
		coin := func(i int) float64 { return float64(i / size % 2) }
		got := estimateMean(groupsOf(400, size), coin).interval()
		if margin := 1.96 * 0.5 / 20; math.Abs(got.Low-0.5+margin) > 0.005 || math.Abs(got.High-0.5-margin) > 0.005 {
			t.Errorf("groups of %d: %v, want 0.5 ± %v", size, got, margin)
		}
		if again := estimateMean(groupsOf(400, size), coin).interval(); again != got {
			t.Errorf("%v, then %v", got, again)
		}
	}
}

func TestIntervalSkipsUndefinedSamples(t *testing.T) {
	e := groupsOf(3, 1).bootstrap(func(w []int) []float64 {
		return []float64{float64(2*w[0]) / float64(w[0]), math.NaN()}
	})
	if e[0].interval() != (interval{2, 2}) || e[1].value != 0 || e[1].interval() != (interval{}) {
		t.Error(e[0].interval(), e[1].value, e[1].interval())
	}
}

func TestComparisonIsPaired(t *testing.T) {
	g := groupsOf(100, 1)
	baseline := estimateMean(g, func(i int) float64 { return float64(i % 2) })
	for want, value := range map[string]func(int) float64{
		"is better":      func(i int) float64 { return float64(i%2) + 0.01 },
		"is worse":       func(i int) float64 { return float64(i%2) - 0.01 },
		"is not clearly": func(i int) float64 { return float64(1-i%2) + 0.01 },
	} {
		c := compare([]method{{main: estimateMean(g, value)}, {main: baseline}}, 1)
		got := c.sentence("mean", g.count, "coins")
		if !strings.Contains(got, want) || !strings.Contains(got, "against 0.500") {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
