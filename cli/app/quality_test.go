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
