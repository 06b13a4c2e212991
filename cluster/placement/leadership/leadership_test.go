package leadership

import (
	"maps"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// TestHealth: what is wrong counts at once, and until nothing was wrong for a while.
func TestHealth(t *testing.T) {
	a := Health{Recovery: time.Minute}
	start := time.Now()
	for i, step := range []struct {
		after time.Duration
		what  string
		want  string
		news  bool
	}{
		{0, "", "", false}, {1, "full", "full", true}, {2, "damaged", "damaged", false}, {3, "", "damaged", false},
		{4, "full", "full", false}, {3 + a.Recovery, "", "full", false}, {4 + a.Recovery, "", "", true},
		{time.Hour, "", "", false},
	} {
		if got, news := a.Observe(start.Add(step.after), step.what); got != step.want || news != step.news ||
			a.Degraded() != got {
			t.Errorf("step %d: %q %v", i, got, news)
		}
	}
}

// TestSuccessor: what a node led spreads evenly over those that have it, whichever of them is a little ahead.
func TestSuccessor(t *testing.T) {
	const self, second, third = 1, 2, 3 // the first replicas of these nodes
	group := func(has2, has3 uint64, active3 bool) *placement.Group {
		return &placement.Group{Self: self, Last: 10_000, Conf: &raftpb.ConfState{Voters: []uint64{self, second, third}},
			Progress: map[uint64]placement.Progress{second: {Match: has2, Active: true}, third: {Match: has3, Active: active3}}}
	}
	equal := func(uint64) placement.LeaderRank { return placement.RankPreferred }
	notThird := func(id uint64) bool { return id != third }
	all, none := func(uint64) bool { return true }, func(uint64) bool { return false }
	for _, c := range []struct {
		what  string
		group *placement.Group
		leads map[uint64]int
		will  func(uint64) bool
		want  uint64
	}{
		{"the other leads more", group(10_000, 9_990, true), map[uint64]int{2: 6, 3: 5}, all, third},
		{"both lead as many", group(9_990, 10_000, true), map[uint64]int{2: 5, 3: 5}, all, third},
		{"it lacks much", group(10_000, 9_000, true), map[uint64]int{2: 6, 3: 0}, all, second},
		{"both lack much", group(5_000, 9_000, true), map[uint64]int{2: 0, 3: 6}, all, third},
		{"it does not answer", group(10_000, 10_000, false), map[uint64]int{2: 6, 3: 0}, all, second},
		{"it will not", group(10_000, 10_000, true), map[uint64]int{2: 6, 3: 0}, notThird, second},
		{"none will", group(10_000, 10_000, true), nil, none, 0},
	} {
		if got := Successor(c.group, equal, c.leads, c.will); got != c.want {
			t.Errorf("%s: replica %d of node %d", c.what, got, placement.NodeOf(got))
		}
	}
	secondCordoned := func(node uint64) placement.LeaderRank {
		return map[uint64]placement.LeaderRank{second: placement.RankCordoned}[node]
	}
	if got := Successor(group(10_000, 9_990, true), secondCordoned, map[uint64]int{3: 9}, all); got != third {
		t.Errorf("the successor is %d, want the uncordoned node", got)
	}
	if got := Successor(group(10_000, 9_990, true), secondCordoned, nil, notThird); got != second {
		t.Errorf("the successor is %d, want the cordoned node as the last resort", got)
	}
	var six []multiraft.Group
	for shard := range uint64(6) {
		six = append(six, multiraft.Group{Shard: shard + 1, Group: *group(10_000, 9_990, true)})
	}
	for _, c := range []struct {
		what  string
		leads map[uint64]int
		well  func(uint64) bool
		want  map[uint64]int
	}{
		{"both lead nothing", map[uint64]int{}, all, map[uint64]int{2: 3, 3: 3}},
		{"one leads more", map[uint64]int{2: 6, 3: 2}, all, map[uint64]int{2: 7, 3: 7}},
		{"one is degraded", map[uint64]int{2: 6, 3: 2}, notThird, map[uint64]int{2: 12, 3: 2}},
		{"both are degraded", map[uint64]int{}, none, map[uint64]int{2: 3, 3: 3}},
	} {
		if passes := Spread(six, equal, c.leads, c.well, all); len(passes) != len(six) || !maps.Equal(c.leads, c.want) {
			t.Errorf("%s: nodes lead %v behind %v, and not %v", c.what, c.leads, passes, c.want)
		}
	}
}
