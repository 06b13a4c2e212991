package overview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/cluster/flow"
)

func TestWarningsKeepTheClusterHealthy(t *testing.T) {
	v := draw(t, "node 1 up\nnode 2 up\nnode 3 up\nshards 1-4 leader 1 voters 1 2 3")
	for i, l := range []Load{
		{RefusedCalls: 0.01, SealingDebt: flow.DebtLimit - 0.01},
		{RefusedCalls: 5, Thrashing: true},
		{Thrashing: true, SealingDebt: flow.DebtLimit},
	} {
		v.Nodes[i].Load = LoadOf(l.Message())
	}
	got := ""
	for _, w := range v.Warnings() {
		got += fmt.Sprintf("%s %d, ", w.Condition, w.NodeId)
	}
	if want := "overload 2, thrashing 2, thrashing 3, sealing_debt 3, "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	const notices = "; 1 node overloaded; 2 nodes thrashing; 1 node behind with sealing"
	if h := v.Health(); h.Degraded || !strings.HasSuffix(h.Sentence, notices) {
		t.Errorf("got %q", h.Sentence)
	}
}
