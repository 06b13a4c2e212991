package decisionmetrics

import (
	"testing"

	"github.com/granary-dev/granary/internal/base/problem"
)

func TestLastingShareOfDegradedDecisionsIsAProblem(t *testing.T) {
	var c Counter
	var board problem.Board
	for _, phase := range []struct {
		name                       string
		seconds, decided, degraded int
		want                       int
	}{
		{"sound decisions", 65, 100, 0, 0},
		{"a failover", 10, 100, 100, 0},
		{"rare timeouts", 65, 100, 2, 0},
		{"a lasting share", 30, 100, 10, 1},
		{"a pause", 60, 0, 0, 1},
		{"the recovery", 10, 100, 0, 0},
		{"little traffic", 30, 1, 1, 1},
		{"no traffic", 300, 0, 0, 0},
	} {
		for range phase.seconds {
			for i := range phase.decided {
				c.count(decision{app: []byte("shop"), degraded: i < phase.degraded}, appOutcomes, appRules, appDegraded)
			}
			c.CheckDegraded(&board)
			if phase.name == "a failover" && len(board.List()) > 0 {
				t.Fatal("a failover is a problem")
			}
		}
		if got := board.List(); len(got) != phase.want {
			t.Fatalf("after %s: %v", phase.name, got)
		}
	}
}
