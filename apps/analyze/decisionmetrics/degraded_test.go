package decisionmetrics

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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

func TestProblemNamesTheFeedOrTimer(t *testing.T) {
	for unavailable, want := range map[string]string{"feed:payouts": "events of the subscription payouts",
		"timer:unpaid": "the timer unpaid", "user": "old or missing features"} {
		var c Counter
		var board problem.Board
		decided := &appv1.Decided{App: "shop", Decision: &appv1.Decision{Unavailable: []string{unavailable}}}
		payload, err := decided.MarshalVT()
		if err != nil {
			t.Fatal(err)
		}
		for range lastingPeriods * periodChecks {
			c.countShare(appDecision(&entry.Record{}, &entry.Effect{Payload: payload}))
			c.CheckDegraded(&board)
		}
		if got := board.List(); len(got) != 1 || !strings.Contains(got[0].Message, want) {
			t.Errorf("%s: got %v, want %q", unavailable, got, want)
		}
	}
}
