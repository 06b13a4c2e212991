package main

import (
	"strings"
	"testing"
)

func TestOverloadTargetsApplyToEachRun(t *testing.T) {
	w := workload{name: "overload", figure: goodput4x, variants: variant{limits: overloadLimits}.as("granary")}
	good, bad := result{goodput2x: 0.9, goodput4x: 0.7}, result{goodput2x: 0.8, goodput4x: 0.123, lateCalls4x: 0.2}
	r := report{Tables: []table{newTable(w, map[rowID][]result{{"overload", "granary"}: {good, bad, good}})}}
	text := r.format(markdown)
	for _, want := range []string{"each run ≥ 0.8, met", "each run ≥ 0.6, missed",
		"| 1 | 0 | 0.900 | 0.700 | 0 | 0 | the nodes |", "| 2 | 0 | 0.800 | 0.123 | 0 | 0.200 | the callers, from 4× |"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}
