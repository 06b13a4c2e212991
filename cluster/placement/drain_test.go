package placement_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

const (
	stays    = metav1.Drain_DRAIN_UNSPECIFIED
	underWay = metav1.Drain_DRAIN_UNDER_WAY
	over     = metav1.Drain_DRAIN_OVER
)

// TestDrainCommands: what the meta group takes and what it refuses, with the reason; and that a drain outlives a start of its
// node and a copy of the state.
func TestDrainCommands(t *testing.T) {
	w := newWorld(t, 2)
	w.lead(0)
	w.commitAll()
	w.do(birth(1, 4))
	for n := 2; n <= 4; n++ {
		w.do(register(n, info(n, string(rune('a'+n-1))), 0))
	}
	leave := func(node uint64) *metav1.Command {
		c := remove(0, node)
		c.GetRemoveNode().Drained = true
		return c
	}
	for i, test := range []struct {
		c     *metav1.Command
		value uint64
		why   string
	}{
		{drain(0, 9, underWay, false), 0, "no node 9"},
		{drain(0, 4, stays, false), 0, "not draining"},
		{drain(0, 4, over, false), 0, "not draining"},
		{leave(4), 0, "not draining"},
		{drain(0, 4, underWay, false), 1, ""},
		{drain(0, 4, underWay, false), 0, ""}, // it is
		{drain(0, 3, underWay, false), 2, "2 non-draining nodes would remain, fewer than the replication factor"},
		{setReplicas(0, 1, 1, 0, v(1, 0), v(2, 1), v(4, 2)), 1, "node 4 is draining"},
		{boot(0, 4, 1, 8, info(4, "d")), 1, ""},
		{drain(0, 4, stays, false), 1, ""},
		{setReplicas(0, 1, 1, 0, v(1, 0), v(2, 1), v(4, 2)), 2, ""},
		{drain(0, 4, underWay, false), 1, ""},
		{setReplicas(0, 1, 2, 2, v(1, 0), v(2, 1), v(4, 2)), 3, ""}, // what it has may stay for now
		{drain(0, 4, over, false), 0, "still holds replicas"},
		{leave(4), 0, "not draining"},
		{setReplicas(0, 1, 3, 0, v(1, 0), v(2, 1), v(3, 3)), 4, ""},
		{setReplicas(0, placement.MetaShard, 1, 0, v(1, 0), l(3, 1)), 2, ""},
		{drain(0, 4, over, false), 1, ""},
		{drain(0, 4, over, false), 0, ""},
		{drain(0, 4, underWay, false), 0, ""}, // it is even further
		{drain(0, 4, stays, false), 0, "too late"},
		{leave(4), 0, ""},
		{leave(4), 0, ""},
		{drain(0, 4, underWay, false), 0, "no longer a member"},
		{boot(0, 4, 2, 9, info(4, "d")), 0, "node 4 left the cluster"},
		{drain(0, 3, underWay, true), 1, ""},
		{drain(0, 2, underWay, true), 1, ""},
		{drain(0, 1, underWay, true), 0, "the last node that can hold"},
	} {
		test.c.Id = commandID(1000 + i)
		r, why := w.do(test.c)
		if !strings.Contains(why, test.why) || test.why == "" && why != "" || r.Value != test.value {
			t.Fatalf("%d: %v: %q, value %d; want %q, %d", i, test.c, why, r.Value, test.why, test.value)
		}
	}
	data, err := w.replicas[0].machine.State().Encode()
	if err != nil {
		t.Fatal(err)
	}
	copied, err := placement.Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	if n := copied.Table().Node(3); !n.Draining() || !n.Member() {
		t.Errorf("a copy of the state has %+v", n)
	}
}

// checkLeave is what must be true when a drain is said to be over, or a drained node is taken out.
func (f *fleet) checkLeave(d placement.Decision) {
	f.t.Helper()
	if d.Remove != nil {
		if f.nodes[d.Remove.Node].Liveness != placement.Dead {
			f.t.Fatalf("%s: a node that is not dead is taken out", d.Why)
		}
		return
	}
	for s, c := range f.confs {
		for _, id := range append(slices.Clone(c.Voters), c.Learners...) {
			if placement.NodeOf(id) == d.Drain.Node && (s != placement.MetaShard || slices.Contains(c.Voters, id)) {
				f.t.Fatalf("%s: shard %d has a replica of it", d.Why, s)
			}
		}
	}
}

// tryDrain asks for a drain, or takes it back, where that is allowed.
func (f *fleet) tryDrain(node uint64, force, cancel bool) {
	to := underWay
	if cancel {
		to = stays
	}
	f.id++
	if _, why := f.w.do(drain(f.id, node, to, force)); why != "" && !strings.Contains(why,
		"fewer than the replication factor") && !strings.Contains(why, "the last node that can hold") &&
		!strings.Contains(why, "not draining") && !strings.Contains(why, "too late") {
		f.t.Fatalf("drain of node %d: %s", node, why)
	}
}

// depart lets the nodes whose drain is over leave, as they do by themselves.
func (f *fleet) depart() (left int) {
	for n := range f.table().Members() {
		if n.Drain == over && f.up(n.ID) {
			c := remove(0, n.ID)
			c.GetRemoveNode().Drained = true
			f.do(c)
			left++
		}
	}
	return left
}

// TestPlanDrains: replicas go, also those that lead, each once, and nothing else moves; the others are balanced, and what was
// drained leaves.
func TestPlanDrains(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 4 {
		f.join(0)
	}
	f.settle(10)
	f.end()
	held, led := f.loads()
	f.moves, f.shifts = 0, 0
	f.tryDrain(5, false, false)
	f.pass(4 * time.Second)
	f.plan()
	for s := range f.table().Shards() {
		if _, there := s.Replica(5); there || s.Preferred == 5 {
			t.Errorf("the node that is drained is to hold shard %d: %v", s.ID, s)
		}
	}
	for range 4 { // the wishes are all without it, and the last group is slow
		f.stuck = func(shard uint64) bool { _, there := f.table().Shard(shard).Replica(5); return shard > 60 && !there }
		f.reconcile()
		f.pass(4 * time.Second)
		f.plan()
	}
	if n := f.table().Node(5); n.Drain != underWay || f.table().Shard(64).Preferred == 5 {
		t.Fatalf("a group has it yet: %+v", n)
	}
	old := f.view()
	for id := uint64(61); id <= 64; id++ { // their leaders have not been heard since each of them had one voter
		r := old.Reports[id]
		r.Conf = &raftpb.ConfState{Voters: slices.DeleteFunc(slices.Clone(r.Conf.Voters), func(v uint64) bool { return placement.NodeOf(v) == 5 })[:1]}
		old.Reports[id] = r
	}
	for _, d := range placement.Plan(old, f.cfg) {
		if d.Drain != nil {
			t.Errorf("by old reports: %s", d.Why)
		}
	}
	f.stuck = nil
	f.reconcile()
	f.settle(10)
	f.end()
	if f.depart() != 1 {
		t.Fatalf("the node has not left: %+v", f.table().Node(5))
	}
	f.settle(10)
	f.end()
	// who holds one cannot take another, so that a few have to make room
	if f.moves < held[5] || f.moves > held[5]+held[5]/8 || f.shifts > 2*led[5]+8 {
		t.Errorf("%d replicas moved of %d, %d leaders changed of %d", f.moves, held[5], f.shifts, led[5])
	}
	if now, _ := f.loads(); spreadOf(now) > 1 || len(now) != 4 {
		t.Errorf("replicas: %v", now)
	}
	// a node that flaps meanwhile causes no moves but those of the drain
	f.moves = 0
	held, _ = f.loads()
	f.tryDrain(4, false, false)
	for i := range 40 {
		f.set(3, []placement.Liveness{placement.Suspect, placement.Alive, placement.Dead}[i%3])
		f.pass(time.Second)
		f.plan()
		f.reconcile()
	}
	f.set(3, placement.Alive)
	f.pass(time.Minute)
	f.settle(10)
	f.depart()
	f.settle(10)
	f.end()
	if f.moves < held[4] || f.moves > held[4]+held[4]/8 {
		t.Errorf("%d replicas moved of %d", f.moves, held[4])
	}
	// three are needed, and two are what is left by force
	f.id++
	if _, why := f.w.do(drain(f.id, 3, underWay, false)); !strings.Contains(why, "fewer than the replication factor") {
		t.Errorf("one of three: %q", why)
	}
	f.tryDrain(3, true, false)
	f.settle(10)
	if f.depart() != 1 {
		t.Fatalf("the third has not left")
	}
	f.settle(10)
	f.end()
	if s := f.table().Shard(1); s.Voters() != 1 || len(s.Replicas) != 2 {
		t.Errorf("two are left: %v", s.Replicas)
	}
	f.tryDrain(1, true, false)
	f.settle(10)
	f.depart()
	f.settle(10)
	f.end()
	if s := f.table().Shard(1); s.Voters() != 1 || len(s.Replicas) != 1 || s.Replicas[0].Node != 2 {
		t.Errorf("one is left: %v", s.Replicas)
	}
}

// grown is a fleet of three nodes with 16 shards that has become one of five.
func grown(t *testing.T) *fleet {
	f := newFleet(t, 16, placement.Config{})
	for range 2 {
		f.join(0)
		f.join(0)
		f.settle(60)
	}
	f.end()
	return f
}

// TestTwoDrainsSpreadLeaders: where two nodes of five are drained together, and many shards have one voter only that stays, no node
// leads more than its share meanwhile.
func TestTwoDrainsSpreadLeaders(t *testing.T) {
	for one := uint64(1); one <= 5; one++ {
		for other := one + 1; other <= 5; other++ {
			f := grown(t)
			f.tryDrain(one, false, false)
			f.tryDrain(other, false, false)
			for range 300 {
				f.pass(time.Second)
				f.plan()
				f.reconcile()
				if _, led := f.loads(); slices.Max(slices.Collect(maps.Values(led))) > 6 {
					t.Errorf("%d and %d are drained, three nodes are to lead 16 shards, and the numbers are %v", one, other, led)
					break
				}
			}
			if f.depart() != 2 {
				t.Errorf("they have not left: %+v %+v", f.table().Node(one), f.table().Node(other))
			}
		}
	}
}

// TestDrainMovesNothingTwice: where two nodes of five are drained together and each move takes its time, as many replicas move as those two
// hold. What waits for its turn is no reason to move others meanwhile, to balance what it would balance.
func TestDrainMovesNothingTwice(t *testing.T) {
	for one := uint64(1); one <= 5; one++ {
		for other := one + 1; other <= 5; other++ {
			f := grown(t)
			held, _ := f.loads()
			second := uint64(0)
			f.stuck = func(shard uint64) bool { return (shard+second)%20 != 0 }
			f.moves = 0
			f.tryDrain(one, false, false)
			f.tryDrain(other, false, false)
			left := 0
			for ; second < 2000 && left < 2; second++ {
				f.pass(time.Second)
				f.plan()
				f.reconcile()
				left += f.depart()
			}
			if most := held[one] + held[other]; left != 2 || f.moves != most {
				t.Errorf("%d and %d are drained: %d of them left, and %d replicas moved, of %d that they held", one, other, left, f.moves, most)
			}
		}
	}
}

// TestDrainedLeadOn: a node that is drained leads its shards until their replicas are to move, and those are as many at a time as there are nodes.
func TestDrainedLeadOn(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 4 {
		f.join(0)
	}
	f.settle(60)
	f.end()
	f.cfg = placement.Config{}
	f.tryDrain(5, false, false)
	leads := func() (n int) {
		for s := range f.table().Shards() {
			if s.Preferred == 5 {
				n++
			}
		}
		return n
	}
	for rounds := 0; leads() > 0; rounds++ {
		if rounds == 100 {
			t.Fatalf("it still leads %d shards", leads())
		}
		before := leads()
		f.pass(4 * time.Second)
		f.plan()
		f.reconcile()
		if gone := before - leads(); gone > 5 {
			t.Errorf("%d of %d shards are handed over at once, of 5 nodes", gone, before)
		}
	}
}

// TestDrainedLeadersDoNotWaitInVain: two nodes that are drained lead on while what they hold waits to move; but not where no other replica can
// move, nor what is led by another one by now, nor with ails.
func TestDrainedLeadersDoNotWaitInVain(t *testing.T) {
	f := grown(t)
	f.tryDrain(1, false, false)
	f.tryDrain(2, false, false)
	stay := func(change func(*placement.View)) (n int) {
		v := f.view()
		change(&v)
		preferred := map[uint64]uint64{}
		for s := range f.table().Shards() {
			preferred[s.ID] = s.Preferred
		}
		for _, d := range placement.Plan(v, f.cfg) {
			if d.Set != nil {
				preferred[d.Set.Shard] = d.Set.PreferredLeader
			}
		}
		for _, node := range preferred {
			if node == 1 || node == 2 {
				n++
			}
		}
		return n
	}
	if stay(func(*placement.View) {}) == 0 {
		t.Fatal("no shard has to wait: the test tries nothing")
	}
	for name, change := range map[string]func(*placement.View){
		"no room": func(v *placement.View) {
			v.Room, v.Sizes = map[uint64]uint64{3: 1, 4: 1, 5: 1}, map[uint64]uint64{}
			for s := range f.table().Shards() {
				v.Sizes[s.ID] = 2
			}
		},
		"the other one leads": func(v *placement.View) {
			for shard, r := range v.Reports {
				for _, id := range r.Conf.GetVoters() {
					if placement.NodeOf(id) == 3-placement.NodeOf(r.Leader) {
						r.Leader = id
						break
					}
				}
				v.Reports[shard] = r
			}
		},
		"ails": func(v *placement.View) {
			v.Nodes = maps.Clone(v.Nodes)
			for id := uint64(1); id <= 2; id++ {
				n := v.Nodes[id]
				n.Ails = "slow"
				v.Nodes[id] = n
			}
		},
	} {
		if n := stay(change); n != 0 {
			t.Errorf("%s: %d shards are still to be led by nodes that are drained", name, n)
		}
	}
}

// TestRelocationsTakeTheirTime: what a drain moves lacks no replica, so that only some moves begin at a time; and what a dead node held is
// not behind them.
func TestRelocationsTakeTheirTime(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 5 {
		f.join(0)
	}
	f.settle(60)
	f.end()
	f.cfg = placement.Config{}
	moved := func() (n int) {
		before := f.table()
		f.plan()
		for s := range f.table().Shards() {
			if !slices.Equal(s.Replicas, before.Shard(s.ID).Replicas) {
				n++
			}
		}
		return n
	}
	f.tryDrain(5, false, false)
	if n := moved(); n != 6 {
		t.Errorf("%d moves begin for a drain, of 6 nodes", n)
	}
	f.set(6, placement.Dead)
	f.pass(6 * time.Minute)
	if n := moved(); n < 20 {
		t.Errorf("%d moves begin for a dead node beside a drain", n)
	}
}

// TestPlanDrainDead: a node that dies while it is drained is emptied all the same, and taken out; a drain that is taken back
// gives the node its share again.
func TestPlanDrainDead(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 8, MaxTransfers: 1000})
	for range 4 {
		f.join(0)
	}
	f.settle(60)
	f.tryDrain(5, false, false)
	f.pass(4 * time.Second)
	f.plan()
	f.reconcile()
	f.tryDrain(5, false, true)
	f.settle(60)
	f.end()
	if held, _ := f.loads(); len(held) != 5 {
		t.Errorf("a drain is taken back: %v", held)
	}
	f.tryDrain(5, false, false)
	f.set(5, placement.Dead)
	f.pass(time.Minute)
	f.settle(60)
	f.end()
	if f.table().Member(5) != nil {
		t.Errorf("a dead node was drained: %+v", f.table().Node(5))
	}
}

// TestNotBornYet: a start that comes before the cluster is born is refused, and taken when it is repeated behind the birth.
func TestNotBornYet(t *testing.T) {
	w := newWorld(t, 1)
	w.lead(0)
	w.commitAll()
	if _, why := w.do(boot(2, 1, 1, 8, info(1, "a"))); !strings.Contains(why, "not bootstrapped") {
		t.Fatalf("before the birth: %q", why)
	}
	w.do(birth(1, 4))
	if _, why := w.do(boot(2, 1, 1, 8, info(1, "a"))); why != "" {
		t.Errorf("behind the birth: %s", why)
	}
}

func TestForcedDrainKeepsALiveVoter(t *testing.T) {
	f := newFleet(t, 16, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	f.join(0)
	f.join(0)
	f.settle(8)
	f.set(3, placement.Dead)
	f.tryDrain(1, true, false)
	for range 3 {
		f.pass(time.Second)
		f.plan()
		f.reconcile()
	}
	isVoter := func(r placement.Replica) bool { return r.Voter && r.Node == 2 }
	for s := range f.table().Shards() {
		if s.Voters() != 1 || !slices.ContainsFunc(s.Replicas, isVoter) {
			t.Errorf("shard %d has %v, want node 2 as its only voter", s.ID, s.Replicas)
		}
	}
}
