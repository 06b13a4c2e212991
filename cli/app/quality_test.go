package app

import (
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestSummaryNamesOnlyDriftThatMatters(t *testing.T) {
	got := driftingInputs([]*appv1.InputStats{
		{Input: "noisy", Importance: 0.4, Drift: &appv1.Drift{Psi: 0.14, Level: "stable"}},
		{Input: "amount", Importance: 0.3, Drift: &appv1.Drift{Psi: 0.12, Level: "moderate"}},
		{Input: "warming_up", Importance: 0.2},
		{Input: "broken", Importance: 0.02, Drift: &appv1.Drift{Psi: 5, Level: "major"}},
		{Input: "minor", Importance: 0.015, Drift: &appv1.Drift{Psi: 0.16, Level: "moderate"}},
		{Input: "unused", Drift: &appv1.Drift{Psi: 0.38, Level: "major"}},
	})
	want := "broken 5.00 major, amount 0.12 moderate"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSummarySaysThatItLeavesOutImmatureDays(t *testing.T) {
	mature := &appv1.Period{Decisions: 1378, LastDay: "2026-03-01"}
	got := coverageFigures([]*appv1.ModelStats{{Model: "risk", Label: "fraud", Overall: mature,
		Periods: []*appv1.Period{mature, {Decisions: 347, Immature: true}}}})
	want := "risk on fraud: the figures cover 1,378 of 1,725 decisions, because the days after 2026-03-01 may still " +
		"get labels"
	if len(got) != 2 || got[1][1] != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
