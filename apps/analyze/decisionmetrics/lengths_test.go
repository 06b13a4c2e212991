package decisionmetrics

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/problem"
)

func TestRisingShareOfShortListsIsAProblem(t *testing.T) {
	var l ListLengths
	var board problem.Board
	for _, phase := range []struct {
		name                        string
		periods, full, short, empty int
		want                        string
	}{
		{"a ranking that often has few items", 20, 12, 6, 2, ""},
		{"a failover", 2, 0, 0, 20, ""},
		{"a small rise", 10, 9, 8, 3, ""},
		{"short lists", 3, 2, 16, 2, "18 of the last 20 lists of shop/home on this node had fewer items"},
		{"an hour of them", 360, 2, 16, 2, "fewer items"},
		{"the recovery", 1, 12, 6, 2, ""},
		{"empty lists with little traffic", 60, 0, 0, 1, "20 of the last 20 lists of shop/home on this node were empty"},
		{"no traffic", idlePeriods, 0, 0, 0, ""},
		{"a day of short lists", dayPeriods + 10, 0, 20, 0, ""},
		{"short lists become empty", 3, 0, 0, 20, "were empty"},
		{"a day without traffic", dayPeriods, 0, 0, 0, ""},
	} {
		for range phase.periods {
			for items, lists := range map[int]int{10: phase.full, 9: phase.short, 0: phase.empty} {
				for range lists {
					l.Add("shop", "home", items, 10)
				}
			}
			l.Check(&board)
		}
		got := ""
		for _, p := range board.List() {
			got += p.Message
		}
		if !strings.Contains(got, phase.want) || (got == "") != (phase.want == "") {
			t.Fatalf("after %s: got %q, want %q", phase.name, got, phase.want)
		}
	}
	if len(l.rankings) > 0 {
		t.Error("an unused ranking is remembered")
	}
}
