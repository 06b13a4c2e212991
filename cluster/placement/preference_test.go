package placement_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

func (f *fleet) cordon(node uint64, cordoned bool) {
	f.do(&metav1.Command{What: &metav1.Command_CordonNode{CordonNode: &metav1.CordonNode{Node: node, Cordoned: cordoned}}})
}

func (f *fleet) prefer(zones ...string) {
	f.do(&metav1.Command{What: &metav1.Command_SetLeaderZones{SetLeaderZones: &metav1.SetLeaderZones{Zones: zones}}})
}

// zonedFleet adds one node after the other, so that the first ones get all replicas.
func zonedFleet(t tester, factor int, zones ...string) *fleet {
	f := newFleet(t, 8, placement.Config{ReplicationFactor: factor}, zones...)
	for range zones[1:] {
		f.join(0)
		f.settle(30)
	}
	return f
}

func TestLeadersFollowTheirRank(t *testing.T) {
	f := zonedFleet(t, 3, "a", "b", "far")
	moves := f.moves
	expect := func(when, want string) {
		t.Helper()
		f.pass(20 * time.Second)
		f.settle(5)
		if _, leaders := f.loads(); fmt.Sprint(leaders[1], leaders[2], leaders[3]) != want || f.moves != moves {
			t.Fatalf("%s: leaders %v after %d moves, want %s", when, leaders, f.moves-moves, want)
		}
	}
	f.prefer("a", "b")
	expect("two zones are preferred", "4 4 0")
	f.cordon(1, true)
	expect("one of their nodes is cordoned", "0 8 0")
	f.ails("slow", 2)
	expect("the other is degraded", "0 0 8")
	f.set(3, placement.Dead)
	expect("only the cordoned node is healthy", "8 0 0")
	f.set(3, placement.Alive)
	f.ails("", 2)
	expect("all have recovered", "0 8 0")
	f.prefer()
	expect("no zone is preferred", "0 4 4")
	f.cordon(1, false)
	expect("no node is cordoned", "2 3 3")
}

func TestLoadMovesNoLeaderToACordonedNode(t *testing.T) {
	f := zonedFleet(t, 3, "a", "b", "c")
	f.cordon(3, true)
	f.settle(5)
	view := f.view()
	view.Load = map[uint64]float64{}
	for s := range f.table().Shards() {
		view.Load[s.ID] = map[uint64]float64{1: 4000, 2: 100}[s.Preferred]
	}
	decisions := placement.Plan(view, f.cfg)
	toCordoned := func(d placement.Decision) bool { return d.Set.GetPreferredLeader() == 3 }
	if len(decisions) == 0 || slices.ContainsFunc(decisions, toCordoned) {
		t.Errorf("want swaps between nodes 1 and 2, got %v", decisions)
	}
}

func TestOperatorSettingsOutlastRestarts(t *testing.T) {
	f := zonedFleet(t, 3, "a", "b", "c")
	f.cordon(2, true)
	f.prefer("a")
	f.do(&metav1.Command{What: &metav1.Command_RecordBackup{RecordBackup: &metav1.RecordBackup{Time: 42}}})
	f.do(boot(0, 2, 1, 1, info(2, "n2")))
	state, err := placement.Decode(encodeState(t, f.w.replicas[0].machine.State()))
	if err != nil {
		t.Fatal(err)
	}
	table := state.Table()
	if got := fmt.Sprint(table.Node(2).Cordoned, table.LeaderZones, table.LastBackup); got != "true [a] 42" {
		t.Errorf("got %s", got)
	}
}

func TestYield(t *testing.T) {
	f := zonedFleet(t, 3, "a", "b", "far")
	f.prefer("a", "b")
	f.cordon(1, true)
	for name, c := range map[string]struct{ leader, preferred, silent, degraded, want uint64 }{
		"to the best rank":        {leader: 1, want: 2},
		"past a silent node":      {leader: 1, preferred: 2, silent: 2, want: 3},
		"past a degraded node":    {leader: 1, degraded: 2, want: 3},
		"not to a worse rank":     {leader: 3, silent: 2},
		"not against the planner": {leader: 3, preferred: 3},
	} {
		desired := *f.table().Shard(1)
		desired.Preferred = c.preferred
		self, _ := desired.Replica(c.leader)
		g := placement.Group{Self: self.ID(), Conf: f.confs[1], Progress: map[uint64]placement.Progress{}}
		for _, r := range desired.Replicas {
			g.Progress[r.ID()] = placement.Progress{Active: r.Node != c.silent}
		}
		to := placement.Yield(f.table(), &desired, g, func(node uint64) bool { return node != c.degraded })
		if placement.NodeOf(to) != c.want {
			t.Errorf("%s: yields to node %d, want %d", name, placement.NodeOf(to), c.want)
		}
	}
}

// Whatever the operator prefers, planning ends, every group is as even across zones as the nodes allow, and a shard
// lacks a quorum in the preferred zones only if that would make it less even.
func TestRandomPreferences(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zones := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 3, 8).Draw(t, "zones")
		f := zonedFleet(t, rapid.SampledFrom([]int{3, 5}).Draw(t, "factor"), zones...)
		f.prefer(rapid.SliceOfN(rapid.SampledFrom(zones), 0, 2).Draw(t, "preferred")...)
		f.cordon(rapid.Uint64Range(1, 3).Draw(t, "cordoned"), true)
		f.settle(40)
		for s := range f.table().Groups() {
			checkZones(t, f.table(), s)
		}
	})
}

func checkZones(t *rapid.T, table *placement.Table, s *placement.Shard) {
	local := func(n *placement.Node) bool { return slices.Contains(table.LeaderZones, n.Zone) }
	var voters, others []*placement.Node
	votes, localVotes := map[string]int{}, 0
	for n := range table.Members() {
		if r, _ := s.Replica(n.ID); !r.Voter {
			others = append(others, n)
			continue
		}
		voters = append(voters, n)
		votes[n.Zone]++
		if local(n) {
			localVotes++
		}
	}
	isShard := s.ID != placement.MetaShard
	for _, from := range voters {
		if isShard && table.LeaderRank(from.ID) < table.LeaderRank(s.Preferred) {
			t.Fatalf("%s prefers node %d to node %d", s.Name(), s.Preferred, from.ID)
		}
		for _, to := range others {
			excess := votes[from.Zone] - votes[to.Zone]
			nearer := isShard && 2*localVotes < len(voters) && local(to) && !local(from)
			if excess > 1 || excess == 1 && nearer {
				t.Fatalf("%s has the votes %v: one should move from %s to %s", s.Name(), votes, from.Zone, to.Zone)
			}
		}
	}
}
