package metrics

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/problem"
)

func TestProblemsReachOtherNodes(t *testing.T) {
	var board problem.Board
	for i := range 1000 {
		name := fmt.Sprintf("s%03d", i)
		board.Set(problem.Problem{Condition: "lag", Subject: name, Message: name + strings.Repeat("\xff", 5000)})
	}
	board.Set(problem.Problem{Condition: "view_failing", Subject: "v", Message: "view v"})
	board.Clear("lag", "s000")
	report := (&overview.Load{Problems: summarize(board.List())}).Message()
	if wire, err := proto.Marshal(report); err != nil || len(wire) > 4096 {
		t.Fatalf("the report has %d bytes: %v", len(wire), err)
	}

	var v overview.View
	for id, status := range []overview.NodeStatus{overview.Down, overview.Up, overview.Up} {
		v.Nodes = append(v.Nodes, overview.Node{ID: uint64(id + 1), Status: status, Load: overview.LoadOf(report)})
	}
	var got []string
	for _, w := range v.Warnings() {
		if got = append(got, w.Subject); w.NodeId != 2 {
			t.Errorf("%v does not come from the first node that is up", w)
		}
	}
	if want := "s001 s002 s003 s004 s005  v"; strings.Join(got, " ") != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	if got := v.Warnings()[maxReported].Message; got != "lag: 994 more" {
		t.Errorf("got %q", got)
	}
	if got := v.Health().Sentence; !strings.HasSuffix(got, "; needs attention: lag, view failing") {
		t.Errorf("got %q", got)
	}
}
