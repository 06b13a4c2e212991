package placement_test

import (
	"maps"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
)

// TestPlanBig holds a plan for a hundred nodes and 4,096 shards to a time, with much to do, with little, and with nothing.
func TestPlanBig(t *testing.T) {
	for name, view := range bigViews(t) {
		least := time.Hour
		for range 5 {
			begin := time.Now()
			placement.Plan(view, placement.Config{})
			least = min(least, time.Since(begin))
		}
		t.Logf("%s: %v", name, least)
		if least > time.Second { // twenty times what it should take: the machine may be busy
			t.Errorf("%s: a plan takes %v", name, least)
		}
	}
}

// bigViews are of a cluster of 100 nodes and 4,096 shards: all nodes but one new, settled, settled in zones of several
// sizes, and settled before one died.
func bigViews(t tester) map[string]placement.View {
	views := map[string]placement.View{}
	for name, zones := range map[string][]string{"settled": nil, "zones": {"a", "b", "b", "b", "c", "c"}} {
		f := newFleet(t, 4096, placement.Config{MaxMoves: 1 << 20, MaxTransfers: 1 << 20}, zones...)
		for range 99 {
			f.join(0)
		}
		f.pass(time.Hour)
		views["new"] = f.view()
		f.settle(12)
		views[name] = f.view()
	}
	death := views["settled"]
	death.Nodes = maps.Clone(death.Nodes)
	death.Nodes[7] = placement.NodeView{Liveness: placement.Dead, Since: death.Now - int64(time.Hour/time.Microsecond)}
	views["death"] = death
	return views
}
