package placement_test

import (
	"math"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

func splitShard(id int, shard uint64) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_SplitShard{SplitShard: &metav1.SplitShard{Shard: shard}}}
}

func endSplit(id int, shard, index uint64) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_EndSplit{EndSplit: &metav1.EndSplit{Shard: shard, Index: index}}}
}

// TestSplitCommands: what the meta group takes and what it refuses, with the reason; one split at a time; and what the new shard is.
func TestSplitCommands(t *testing.T) {
	w := newWorld(t, 2)
	w.lead(0)
	w.commitAll()
	w.do(birth(1, 2))
	w.do(register(2, info(2, "b"), 0))
	w.do(register(3, info(3, "c"), 0))
	for i, test := range []struct {
		c     *metav1.Command
		value uint64
		why   string
	}{
		{splitShard(0, 9), 0, "shard 9 does not exist"},
		{splitShard(0, placement.MetaShard), 0, "the meta group does not exist"},
		{endSplit(0, 3, 7), 3, "shard 3 does not exist"},
		{splitShard(0, 1), 3, ""},
		{splitShard(0, 1), 1, "shard 1 is being split"},
		{splitShard(0, 2), 1, "shard 1 is being split"},
		{setReplicas(0, 1, 1, 2, v(1, 0), v(2, 1), v(3, 2)), 2, ""}, // it may be moved meanwhile
		{endSplit(0, 4, 7), 4, "shard 4 does not exist"},
		{endSplit(0, 3, 0), 3, "out-of-range value"},
		{endSplit(0, 3, 7), 3, ""},
		{endSplit(0, 3, 7), 3, ""}, // another leader says it, too
		{endSplit(0, 3, 8), 3, "shard 3 does not exist"},
		{splitShard(0, 3), 4, ""},
		{endSplit(0, 4, 9), 4, ""},
	} {
		test.c.Id = commandID(1000 + i)
		r, why := w.do(test.c)
		if !strings.Contains(why, test.why) || test.why == "" && why != "" || r.Value != test.value {
			t.Fatalf("%d: %v: %q, value %d; want %q, %d", i, test.c, why, r.Value, test.why, test.value)
		}
	}
	s, err := placement.Decode(encodeState(t, w.replicas[0].machine.State()))
	if err != nil {
		t.Fatal(err)
	}
	table := s.Table()
	if table.Len() != 4 || table.Beginning() != 2 || table.Parting() != nil || table.Shard(placement.MetaShard) == nil {
		t.Fatalf("%d shards, %d at the beginning, %v", table.Len(), table.Beginning(), table.Parting())
	}
	for _, want := range []struct{ id, first, last, parent, index uint64 }{
		{1, 0, 1<<62 - 1, 0, 0}, {2, 1 << 63, math.MaxUint64, 0, 0}, {3, 1 << 62, 1<<62 + 1<<61 - 1, 1, 7}, {4, 1<<62 + 1<<61, 1<<63 - 1, 3, 9},
	} {
		sh := table.Shard(want.id)
		if last := table.LastHash(sh); sh.FirstHash != want.first || last != want.last || sh.Parent != want.parent || sh.SplitIndex != want.index {
			t.Errorf("shard %d: %+v, to %x", want.id, sh, last)
		}
	}
	if sh := table.Shard(3); len(sh.Replicas) != 3 || sh.NextSerial != 3 || sh.Lineage != 3 || !sh.Made(v(3, 2).ID()) || sh.Made(v(3, 3).ID()) || table.Shard(1).Made(v(1, 0).ID()) {
		t.Errorf("the new shard does not have the replicas of the other: %+v", sh)
	}
}

// TestParts: when a leader may write a split into its journal.
func TestParts(t *testing.T) {
	wish := &placement.Shard{ID: 1, Replicas: []placement.Replica{v(1, 0), v(2, 1), v(3, 2)}}
	conf := func(voters ...placement.Replica) *raftpb.ConfState {
		c := &raftpb.ConfState{}
		for _, r := range voters {
			c.Voters = append(c.Voters, r.ID())
		}
		return c
	}
	for _, test := range []struct {
		conf   *raftpb.ConfState
		ready  []uint64
		silent uint64
		want   string
	}{
		{conf(v(1, 0), v(2, 1), v(3, 2)), []uint64{1, 2, 3}, 0, ""},
		{conf(v(1, 0), v(2, 1), v(3, 2)), []uint64{1, 2}, 0, "node 3 is copying"},
		{conf(v(1, 0), v(2, 1), v(3, 2)), []uint64{1, 2}, 3, ""},
		{conf(v(1, 0), v(2, 1), v(3, 2)), []uint64{1}, 3, "node 2 is copying"},
		{conf(v(1, 0), v(2, 1)), []uint64{1, 2}, 0, "are being changed"},
	} {
		g := placement.Group{Self: 1, Conf: test.conf, Progress: map[uint64]placement.Progress{}}
		for _, id := range test.conf.Voters {
			g.Progress[id] = placement.Progress{Active: placement.NodeOf(id) != test.silent}
		}
		now, why := placement.Parts(wish, g, func(replica uint64) bool {
			for _, node := range test.ready {
				if placement.NodeOf(replica) == node {
					return true
				}
			}
			return false
		})
		if now != (test.want == "") || !strings.Contains(why, test.want) {
			t.Errorf("%+v: %v %q", test, now, why)
		}
	}
}
