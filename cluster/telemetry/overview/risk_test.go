package overview

import (
	"fmt"
	"strings"
	"testing"
)

func TestForcedDrainNamesTheRisk(t *testing.T) {
	for _, c := range []struct {
		nodes, factor int
		want          string
	}{
		{4, 3, "[]"}, {2, 1, "[]"}, {3, 3, "each shard has one voter"}, {2, 3, "nothing is replicated"},
		{5, 5, "the fault tolerance is 1 node"},
	} {
		v := zoned(strings.Repeat("-", c.nodes), c.factor)
		if got := fmt.Sprint(v.DrainWarnings(1)); !strings.Contains(got, c.want) {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestTwoNodesWarn(t *testing.T) {
	expectWarning(t, zoned("--", 3), "can lose acknowledged events")
	for _, v := range []*View{zoned("-", 3), zoned("---", 3), zoned("--", 1)} {
		if got := v.singleVoterWarnings(); len(got) > 0 {
			t.Errorf("%d nodes with a replication factor of %d: %v", len(v.Nodes), v.ReplicationFactor, got)
		}
	}
}
