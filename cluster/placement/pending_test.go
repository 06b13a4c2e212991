package placement_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

func balancedFleet(t *testing.T, nodes int, zones ...string) *fleet {
	f := newFleet(t, 16, placement.Config{}, zones...)
	for range nodes - 1 {
		f.join(0)
	}
	f.settle(40)
	f.pass(time.Minute)
	f.moves = 0
	return f
}

// A new node is no target for some seconds. Replicas that moved meanwhile would move again to balance it.
func TestNewNodeIsAwaited(t *testing.T) {
	for name, start := range map[string]func(*fleet) uint64{
		"replacement": func(f *fleet) uint64 {
			f.set(2, placement.Dead)
			return f.join(2)
		},
		"replacement that gossip has not seen": func(f *fleet) uint64 {
			f.set(2, placement.Dead)
			id := f.join(2)
			f.nodes[id] = placement.NodeView{Liveness: placement.Dead, Since: f.now - time.Hour.Microseconds()}
			return id
		},
		"join and drain": func(f *fleet) uint64 {
			f.do(drain(0, 2, metav1.Drain_DRAIN_UNDER_WAY, false))
			return f.join(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := balancedFleet(t, 4, "north", "west", "south", "north", "west")
			before, _ := f.loads()
			id := start(f)
			for range 4 {
				f.pass(500 * time.Millisecond)
				f.plan()
				f.reconcile()
			}
			f.set(id, placement.Alive)
			f.settle(40)
			after, _ := f.loads()
			if after[id] != before[2] || f.moves != before[2]+1 { // with the meta group
				t.Errorf("%d copies turned %v into %v", f.moves, before, after)
			}
		})
	}
}

func TestNodeThatNeverArrivesIsNotAwaitedForLong(t *testing.T) {
	f := balancedFleet(t, 4)
	f.set(2, placement.Dead)
	f.set(f.join(2), placement.Suspect)
	f.pass(20 * time.Second)
	f.settle(40)
	for s := range f.table().Shards() {
		if _, holds := s.Replica(2); holds {
			t.Errorf("%s is not repaired", s.Name())
		}
	}
}

func TestMoveToALostNodeReturnsToItsSource(t *testing.T) {
	for name, giveUp := range map[string]func(f *fleet, node uint64){
		"drained":      func(f *fleet, node uint64) { f.do(drain(0, node, metav1.Drain_DRAIN_UNDER_WAY, false)) },
		"long overdue": func(f *fleet, _ uint64) { f.pass(6 * time.Minute) },
	} {
		f := balancedFleet(t, 3)
		joiner := f.join(0)
		f.set(joiner, placement.Alive)
		f.pass(4 * time.Second)
		if len(f.plan()) == 0 {
			t.Fatal("no replica moves to the new node")
		}
		f.set(joiner, placement.Dead)
		f.reconcile()
		giveUp(f, joiner)
		f.settle(40)
		for s := range f.table().Shards() {
			if _, holds := s.Replica(joiner); holds || len(s.Replicas) != 3 {
				t.Errorf("%s: %s has the replicas %v", name, s.Name(), s.Replicas)
			}
		}
		if pending := placement.Pending(f.view(), f.cfg); strings.Contains(fmt.Sprint(pending), "is moving") {
			t.Errorf("%s: %v", name, pending)
		}
	}
}

func TestPendingOperationsSayWhy(t *testing.T) {
	drainSecond := func(f *fleet) { f.do(drain(0, 2, metav1.Drain_DRAIN_UNDER_WAY, false)) }
	for _, test := range []struct {
		want  string
		cause func(*fleet)
	}{
		{"", func(*fleet) {}},
		{"n2 (node 2) is draining: no node can take its replica of shard", func(f *fleet) {
			f.ails("full", 3)
			drainSecond(f)
			f.settle(40)
		}},
		{"n2 (node 2) is draining: n5 (node 5) has just joined", func(f *fleet) {
			drainSecond(f)
			f.join(0)
		}},
		{"n5 (node 5) has just joined, but is not responding", func(f *fleet) {
			drainSecond(f)
			f.set(f.join(0), placement.Suspect)
		}},
		{"is draining: shard 1 is moving: n4 (node 4) has not received its Raft snapshot yet", func(f *fleet) {
			drainSecond(f)
			f.moveFirstShardTo(4)
		}},
		{"is draining: shard 1 is moving: n4 (node 4) is not responding, and is replaced after 5m0s", func(f *fleet) {
			drainSecond(f)
			f.moveFirstShardTo(4)
			f.set(4, placement.Dead)
		}},
		{"is draining: no leader of shard", func(f *fleet) {
			drainSecond(f)
			f.set(3, placement.Dead)
			f.set(4, placement.Dead)
		}},
		{"has no other healthy, uncordoned voter", func(f *fleet) {
			f.cordon(1, true)
			f.ails("full", 2, 3, 4)
		}},
		{"shard 3 is being split: its replicas are copying it", func(f *fleet) {
			f.do(&metav1.Command{What: &metav1.Command_SplitShard{SplitShard: &metav1.SplitShard{Shard: 3}}})
		}},
	} {
		f := balancedFleet(t, 4)
		test.cause(f)
		got := placement.Pending(f.view(), f.cfg)
		if !strings.Contains(fmt.Sprint(got), test.want) || test.want == "" && len(got) > 0 {
			t.Errorf("got %v, want %q", got, test.want)
		}
	}
}

// moveFirstShardTo makes a node's replica of shard 1 a new one, which has yet to be added.
func (f *fleet) moveFirstShardTo(node uint64) {
	s := f.table().Shard(1)
	f.do(&metav1.Command{What: &metav1.Command_SetReplicas{SetReplicas: &metav1.SetReplicas{
		Shard: 1, ExpectedVersion: s.Version, Replicas: []*metav1.Replica{{Node: node, Serial: s.NextSerial, Voter: true}}}}})
}
