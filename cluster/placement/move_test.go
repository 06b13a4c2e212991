package placement_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// ends finds a shard of a node, and one that has no replica of it.
func (f *fleet) ends(from uint64) (shard, to uint64) {
	for s := range f.table().Shards() {
		if _, ok := s.Replica(from); !ok {
			continue
		}
		for n := range f.table().Members() {
			if _, holds := s.Replica(n.ID); !holds && f.nodes[n.ID].Liveness == placement.Alive && !n.Draining() {
				return s.ID, n.ID
			}
		}
	}
	return 0, 0
}

// moveByHand does what an operator asks for.
func (f *fleet) moveByHand(shard, from, to uint64) {
	f.t.Helper()
	d, err := placement.Move(f.view(), shard, from, to)
	if err != nil {
		f.t.Fatal(err)
	}
	c := d.Command(nil)
	if r := f.do(c); r.Outcome != metav1.Outcome_OUTCOME_DONE {
		f.t.Fatalf("%s: %v", d.Why, r)
	}
}

// stays checks that a replica is where it was moved to.
func (f *fleet) stays(shard, from, to uint64) {
	f.t.Helper()
	s := f.table().Shard(shard)
	_, old := s.Replica(from)
	if _, there := s.Replica(to); old || !there || !placement.Agrees(s, f.confs[shard]) {
		f.t.Fatalf("shard %d was moved from node %d to node %d and is on %v", shard, from, to, s.Replicas)
	}
}

// TestMoveHolds: what was moved by hand stays, the planner makes up for it with others, and when its time is over nothing
// moves either.
func TestMoveHolds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
		for range rapid.IntRange(3, 8).Draw(t, "nodes") {
			f.join(0)
		}
		f.settle(10)
		from := rapid.Uint64Range(1, 4).Draw(t, "from")
		shard, to := f.ends(from)
		led := f.table().Shard(shard).Preferred == from
		f.moveByHand(shard, from, to)
		if led && f.table().Shard(shard).Preferred != to {
			t.Fatalf("the lead did not go with the replica that had it: node %d", f.table().Shard(shard).Preferred)
		}
		f.reconcile()
		f.settle(10)
		f.end()
		f.stays(shard, from, to)
		f.moves = 0
		f.pass(2 * time.Hour)
		if f.settle(10); f.moves != 0 {
			t.Fatalf("%d replicas move when the hold is over", f.moves)
		}
		f.stays(shard, from, to)
		// need goes before what somebody wished
		f.moveByHand(shard, to, from)
		f.reconcile()
		f.set(from, placement.Dead)
		f.pass(10 * time.Minute)
		f.settle(10)
		f.end()
		if _, there := f.table().Shard(shard).Replica(from); there {
			t.Fatal("what was moved to a node stays there although it is dead")
		}
	})
}

// TestMoveRefused: what cannot be, and why; and two who want different things at once.
func TestMoveRefused(t *testing.T) {
	f := newFleet(t, 16, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 4 {
		f.join(0)
	}
	f.settle(10)
	shard, to := f.ends(1)
	var other, none uint64 // another node with a replica, and without
	for n := range f.table().Members() {
		if _, holds := f.table().Shard(shard).Replica(n.ID); holds && n.ID != 1 {
			other = n.ID
		} else if !holds && n.ID != to {
			none = n.ID
		}
	}
	refused := func(reason placement.NoMove, why string, v placement.View, shard, from, to uint64) {
		t.Helper()
		_, err := placement.Move(v, shard, from, to)
		var u *placement.Unmovable
		if !errors.As(err, &u) || u.Reason != reason || !strings.Contains(u.Why, why) {
			t.Errorf("want %d and %q, got %v", reason, why, err)
		}
	}
	v := f.view()
	refused(placement.UnknownShard, "no shard 99", v, 99, 1, to)
	refused(placement.UnknownShard, "no shard", v, placement.MetaShard, 1, to)
	refused(placement.UnknownNode, "node 77", v, shard, 77, to)
	refused(placement.UnknownNode, "node 77", v, shard, 1, 77)
	refused(placement.NoReplica, "holds no replica", v, shard, none, to)
	refused(placement.HasReplica, "holds a replica", v, shard, 1, other)
	refused(placement.HasReplica, "holds a replica", v, shard, 1, 1)
	v.Sizes, v.Room = map[uint64]uint64{shard: 300 << 20}, map[uint64]uint64{to: 100 << 20}
	refused(placement.NoRoom, "needs 300 MiB", v, shard, 1, to)
	v = f.view()
	delete(v.Reports, shard)
	refused(placement.NotReported, "reported recently", v, shard, 1, to)
	f.set(to, placement.Dead)
	refused(placement.NotWell, "is not responding", f.view(), shard, 1, to)
	f.nodes[to] = placement.NodeView{Liveness: placement.Alive, Ails: "its disk is full"}
	refused(placement.NotWell, "its disk is full", f.view(), shard, 1, to)
	f.set(to, placement.Alive)
	f.nodes[to] = placement.NodeView{Liveness: placement.Alive}

	one, err := placement.Move(f.view(), shard, 1, to)
	if err != nil {
		t.Fatal(err)
	}
	two, err := placement.Move(f.view(), shard, 1, none)
	if err != nil {
		t.Fatal(err)
	}
	if r := f.do(one.Command(nil)); r.Outcome != metav1.Outcome_OUTCOME_DONE {
		t.Errorf("the first: %v", r)
	}
	if r, why := f.w.do(two.Command(commandID(1000))); r.GetOutcome() != metav1.Outcome_OUTCOME_OLD_VERSION {
		t.Errorf("the second: %v %s", r, why)
	}
	refused(placement.UnderWay, "are being changed", f.view(), shard, other, none)
	f.reconcile()
	f.do(drain(0, none, metav1.Drain_DRAIN_UNDER_WAY, true))
	refused(placement.GoesAway, "draining", f.view(), shard, other, none)
	changes := f.table().Changes()
	if last := changes[len(changes)-1]; last.Shard != shard ||
		!strings.Contains(last.Why, "replica move requested from a (node 1) to") {
		t.Errorf("the last change is %+v", last)
	}

	zoned := newFleet(t, 16, placement.Config{MaxMoves: 1000, MaxTransfers: 1000}, "a", "b", "c", "c")
	for range 3 {
		zoned.join(0)
	}
	zoned.settle(10)
	for s := range zoned.table().Shards() {
		if _, holds := s.Replica(4); !holds {
			refused(placement.SameZone, "a zone failure would affect both", zoned.view(), s.ID, 1, 4)
			break
		}
	}
}

// TestPlanRoom: a node whose disk is too small for its share gets what fits, and the plan says so.
func TestPlanRoom(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 3 {
		f.join(0)
	}
	v := f.view()
	v.Now += int64(time.Minute / time.Microsecond)
	for id, r := range v.Reports {
		r.At = v.Now
		v.Reports[id] = r
	}
	v.Sizes, v.Room = map[uint64]uint64{}, map[uint64]uint64{3: 10<<30 + 1}
	for s := range f.table().Shards() {
		v.Sizes[s.ID] = 1 << 30
	}
	ds, waits := placement.Explain(v, f.cfg)
	got := 0
	for _, d := range ds {
		for _, r := range d.Set.GetReplicas() {
			if r.Node == 3 && d.Set.Shard != placement.MetaShard {
				got++
			}
		}
	}
	if got != 10 {
		t.Errorf("a node with room for 10 shards gets %d", got)
	}
	if said := fmt.Sprint(waits); !strings.Contains(said,
		"n3 (node 3) cannot receive more replicas: its available disk space, 0 MiB") {
		t.Errorf("the plan does not say why: %s", said)
	}
}
