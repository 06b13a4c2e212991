package main

import (
	"strings"
	"testing"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestFeatureCheck(t *testing.T) {
	s := payments{cards: 10, events: 200, step: time.Minute}
	card := &appv1.EntitySpec{Name: "card", Features: paymentsSpec.Entities[0].Features[2:3]} // the count over 7 days
	for name, counted := range map[string]func(i int) bool{
		"intact":           func(i int) bool { return s.at(i).number == i },
		"lost":             func(i int) bool { return s.at(i).number == i && i != 7 },
		"not deduplicated": func(int) bool { return true },
	} {
		counts := map[string]int64{}
		for i := range s.events {
			if counted(i) {
				counts[s.at(i).card]++
			}
		}
		err := s.check(card, func(key string) ([]any, error) { return []any{counts[key]}, nil })
		if (name == "intact") != (err == nil) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestReadTargetsApplyToEachFigure(t *testing.T) {
	plan, err := selectWorkloads(&options{workloads: "features-read", binaries: []binary{{}}})
	if err != nil {
		t.Fatal(err)
	}
	r := &report{Tables: []table{newTable(plan[0], map[rowID][]result{
		{"features-read", "granary"}: {{readP50: 2, readRate: 10, busyP50: 1, busyRate: 40}},
		{"features-read", "redis"}:   {{readP50: 1, readRate: 20, busyP50: 2, busyRate: 20}},
	})}}
	for _, want := range []string{
		"| ms p50 per read | 2.00 | 2.00–2.00 | ≤ 1, missed |", "| reads/s | 0.500 | 0.500–0.500 | ≥ 1, missed |",
		"| ms p50 per busy read | 0.500 | 0.500–0.500 | ≤ 1, met |", "| busy reads/s | 2.00 | 2.00–2.00 | ≥ 1, met |",
	} {
		if text := r.format(markdown); !strings.Contains(text, want) {
			t.Errorf("missing %s in\n%s", want, text)
		}
	}
}
