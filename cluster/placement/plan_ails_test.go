package placement_test

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/placement"
)

// ails sets what some nodes say is wrong with them.
func (f *fleet) ails(what string, nodes ...uint64) {
	for _, id := range nodes {
		v := f.nodes[id]
		v.Ails = what
		f.nodes[id] = v
	}
}

// TestPlanAiling: a node that ails keeps its replicas and gets no more, and leads nothing that a voter may lead who is well;
// when it is well again, the leaders are balanced as before. Where all ail, nothing is decided.
func TestPlanAiling(t *testing.T) {
	f := newFleet(t, 32, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 3 {
		f.join(0)
	}
	f.settle(10)
	f.end()
	moves := f.moves
	f.ails("full", 2)
	f.pass(1)
	ds := f.plan()
	if len(ds) != 8 || !strings.Contains(ds[0].Why, "is unfit to lead: full") {
		t.Errorf("%d decisions: %v", len(ds), ds)
	}
	f.settle(10)
	replicas, leaders := f.loads()
	delete(leaders, 2)
	if f.moves != moves || replicas[2] != 24 || spreadOf(leaders) > 1 {
		t.Errorf("%d moves, replicas %v, leaders %v", f.moves-moves, replicas, leaders)
	}
	if _, leaders := f.loads(); leaders[2] != 0 {
		t.Errorf("the node that ails leads %d shards", leaders[2])
	}
	// whoever else ails, nothing is given to node 2, and nothing taken from those of whom nobody is better
	f.ails("full", 1, 3, 4)
	f.pass(1)
	if ds := f.plan(); len(ds) != 0 {
		t.Errorf("all ail: %v", ds)
	}
	// one is well again
	f.ails("", 3)
	f.settle(10)
	for s := range f.table().Shards() {
		if r, ok := s.Replica(3); ok && r.Voter && s.Preferred != 3 {
			t.Errorf("%s is led by %d", s.Name(), s.Preferred)
		}
	}
	f.ails("", 1, 2, 4)
	f.settle(10)
	f.end()
	if f.moves != moves {
		t.Errorf("%d replicas were moved", f.moves-moves)
	}
}

// TestPlanAilingGetsNothing: while a node ails it is given no replica, and one of its own that is in quarantine is rebuilt.
func TestPlanAilingGetsNothing(t *testing.T) {
	f := newFleet(t, 8, placement.Config{})
	f.join(0)
	f.join(0)
	f.ails("full", 3)
	f.settle(10)
	if replicas, _ := f.loads(); replicas[3] != 0 {
		t.Errorf("it has %d replicas", replicas[3])
	}
	f.ails("", 3)
	f.settle(20)
	f.end()
	f.ails("damaged", 3)
	f.settle(10)
	v := f.view()
	r, _ := f.table().Shard(5).Replica(3)
	v.Quarantined = map[uint64][]uint64{5: {r.ID()}}
	if ds := placement.Plan(v, f.cfg); len(ds) != 1 || ds[0].Set.Shard != 5 {
		t.Errorf("a replica in quarantine: %v", ds)
	}
}
