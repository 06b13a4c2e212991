package overview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/capacity/flow"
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

func TestNodesWithoutAShardAreReported(t *testing.T) {
	for _, test := range []struct {
		name          string
		nodes, shards int
		change        func(*View)
		notice, count string
	}{
		{"too few", 24, 8, func(*View) {}, "16 nodes have", "24"},
		{"one short", 3, 2, func(*View) {}, "1 node has", "3"},
		{"enough", 8, 8, func(*View) {}, "", ""},
		{"a learner", 2, 1, func(*View) {}, "", ""},
		{"no replication", 2, 1, func(v *View) { v.ReplicationFactor = 1 }, "1 node has", "2"},
		{"cordoned", 5, 4, func(v *View) { v.Nodes[4].Cordoned = true }, "", ""},
		{"draining", 5, 4, func(v *View) { v.Nodes[4].Drain = Draining }, "", ""},
		{"outside the preferred zones", 5, 4, func(v *View) { v.LeaderZones = []string{"a"} }, "", ""},
	} {
		text := fmt.Sprintf("shards 1-%d leader 1 voters 1 2 3", test.shards)
		for id := range test.nodes {
			text += fmt.Sprintf("\nnode %d up", id+1)
		}
		v := draw(t, text)
		test.change(v)
		count := ""
		for _, w := range v.Warnings() {
			if w.GetCondition() == "too_few_shards" {
				count = strings.TrimPrefix(w.GetRemedy(), "run granary shard split --to ")
			}
		}
		sentence := v.Health().Sentence
		if count != test.count || strings.Contains(sentence, test.notice+" no shard to lead") != (count != "") {
			t.Errorf("%s: split to %q; %s", test.name, count, sentence)
		}
	}
}
