package placement_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/quorum"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/cluster/placement"
)

// raftGroup is a group as Raft's own code for configurations has it, with replicas that are up or down.
type raftGroup struct {
	t       tester
	tracker tracker.ProgressTracker
	conf    *raftpb.ConfState
	leader  uint64 // replica, 0: none
	last    uint64
	match   map[uint64]uint64
	down    map[uint64]bool // nodes
	ever    map[uint64]bool // replicas that ever were in it
}

func newGroup(t tester) *raftGroup {
	g := &raftGroup{t: t, tracker: tracker.MakeProgressTracker(10, 0), leader: 1, last: 1000, match: map[uint64]uint64{1: 1000}, down: map[uint64]bool{}, ever: map[uint64]bool{1: true}}
	g.conf = firstConf()
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: g.tracker, LastIndex: 1}, g.conf)
	if err != nil {
		t.Fatal(err)
	}
	g.tracker.Config, g.tracker.Progress = cfg, progress
	return g
}

func (g *raftGroup) up(id uint64) bool { return !g.down[placement.NodeOf(id)] }

// view is what the leader knows.
func (g *raftGroup) view() placement.Group {
	v := placement.Group{Self: g.leader, Conf: g.conf, Last: g.last, Progress: map[uint64]placement.Progress{}}
	for id := range g.tracker.Progress {
		if id != g.leader {
			v.Progress[id] = placement.Progress{Match: g.match[id], Active: g.up(id)}
		}
	}
	return v
}

// alive tells whether most voters of both halves are up.
func (g *raftGroup) alive() bool {
	votes := map[uint64]bool{}
	for id := range g.tracker.Voters.IDs() {
		votes[id] = g.up(id)
	}
	return g.tracker.Voters.VoteResult(votes) == quorum.VoteWon
}

// elect lets a voter lead that is up and has everything committed, which is what most voters have; none if there is none.
func (g *raftGroup) elect(pick func([]uint64) uint64) {
	var can []uint64
	for _, id := range slices.Sorted(maps.Keys(g.tracker.Voters.IDs())) {
		if g.up(id) {
			can = append(can, id)
		}
	}
	g.leader = 0
	if len(can) > 0 && g.alive() {
		g.leader = pick(can)
		g.match[g.leader] = g.last
	}
}

// apply a change as Raft does.
func (g *raftGroup) apply(change *raftpb.ConfChangeV2) {
	changer := confchange.Changer{Tracker: g.tracker, LastIndex: g.last}
	var cfg tracker.Config
	var progress tracker.ProgressMap
	var err error
	if change.LeaveJoint() {
		cfg, progress, err = changer.LeaveJoint()
	} else if auto, ok := change.EnterJoint(); ok {
		cfg, progress, err = changer.EnterJoint(auto, change.Changes...)
	} else {
		cfg, progress, err = changer.Simple(change.Changes...)
	}
	if err != nil {
		g.t.Fatalf("Raft refuses %v at %v: %v", change, g.conf, err)
	}
	before := g.tracker.Voters
	g.tracker.Config, g.tracker.Progress = cfg, progress
	g.conf = confOf(g.tracker)
	g.intersect(before, cfg.Voters)
	for id := range progress {
		if !g.ever[id] {
			g.ever[id], g.match[id] = true, 0
		} else if _, ok := g.match[id]; !ok {
			g.t.Fatalf("replica %d.%d was removed and comes back", placement.NodeOf(id), placement.SerialOf(id))
		}
		for other := range progress {
			if other != id && placement.NodeOf(other) == placement.NodeOf(id) {
				g.t.Fatalf("two replicas on a node: %v", g.conf)
			}
		}
	}
	for id := range g.match {
		if progress[id] == nil {
			delete(g.match, id)
		}
	}
}

func confOf(tr tracker.ProgressTracker) *raftpb.ConfState {
	sorted := func(m map[uint64]struct{}) []uint64 { return slices.Sorted(maps.Keys(m)) }
	return &raftpb.ConfState{Voters: tr.Voters[0].Slice(), VotersOutgoing: tr.Voters[1].Slice(), Learners: sorted(tr.Learners),
		LearnersNext: sorted(tr.LearnersNext), AutoLeave: proto.Bool(tr.AutoLeave)}
}

// intersect: no two majorities, one before and one after a change, are without a voter in common.
func (g *raftGroup) intersect(before, after quorum.JointConfig) {
	all := maps.Clone(before.IDs())
	maps.Copy(all, after.IDs())
	ids := slices.Sorted(maps.Keys(all))
	for set := range 1 << len(ids) {
		in, out := map[uint64]bool{}, map[uint64]bool{}
		for i, id := range ids {
			in[id] = set>>i&1 == 1
			out[id] = !in[id]
		}
		if before.VoteResult(in) == quorum.VoteWon && after.VoteResult(out) == quorum.VoteWon {
			g.t.Fatalf("%v and %v have majorities without a common voter", before, after)
		}
	}
}

// step does what the leader's next step is, and returns it.
func (g *raftGroup) step(wish *placement.Shard) placement.Step {
	view := g.view()
	s := placement.Next(wish, view)
	if again := placement.Next(wish, view); fmt.Sprint(again) != fmt.Sprint(s) {
		g.t.Fatalf("asked twice: %v, %v", s, again)
	}
	if s.Kind != placement.Settled && s.Why == "" {
		g.t.Fatalf("no reason for %v", s)
	}
	switch s.Kind {
	case placement.Settled:
		if !placement.Agrees(wish, g.conf) {
			g.t.Fatalf("settled at %v, wished is %v", g.conf, wish.Replicas)
		}
	case placement.Change:
		voters := len(g.conf.Voters)
		g.apply(s.Change)
		if !g.alive() {
			g.t.Fatalf("%s: too few voters are up for %v", s.Why, g.conf)
		}
		if n := len(g.conf.Voters); n < voters && n < wish.Voters() && !sameNode(wish, g) {
			g.t.Fatalf("%s: %d voters became %d, and %d are wished", s.Why, voters, n, wish.Voters())
		}
		if _, stays := g.tracker.Voters.IDs()[g.leader]; !stays {
			g.leader = 0
		}
	case placement.Transfer:
		if _, voter := g.tracker.Voters.IDs()[s.To]; !voter || !g.up(s.To) || g.match[s.To]+256 < g.last {
			g.t.Fatalf("%s: %d cannot take over", s.Why, s.To)
		}
		g.leader = s.To
		g.match[s.To] = g.last
	}
	return s
}

// sameNode: a wished replica has to wait until another one on its node is gone.
func sameNode(wish *placement.Shard, g *raftGroup) bool {
	for _, r := range wish.Replicas {
		for id := range g.ever {
			if id != r.ID() && placement.NodeOf(id) == r.Node {
				return true
			}
		}
	}
	return false
}

// replicate lets the replicas that are up come closer to the leader.
func (g *raftGroup) replicate(by uint64) {
	for id := range g.match {
		if g.leader != 0 && g.up(id) {
			g.match[id] = min(g.match[id]+by, g.last)
		}
	}
	if g.leader != 0 {
		g.match[g.leader] = g.last
	}
}

// TestReconcileRandom: wishes that change at any time, nodes that fall and come back, leaders that change, and steps that
// are lost. Raft takes each step, majorities always meet, no step needs voters that do not answer, none brings a removed
// replica back or puts two on one node; and when all is well again, the group becomes what is wished.
func TestReconcileRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := newGroup(t)
		wish := &placement.Shard{ID: 1, Version: 1, Replicas: []placement.Replica{v(1, 0)}, Preferred: 1, NextSerial: 1}
		pick := func(ids []uint64) uint64 { return rapid.SampledFrom(ids).Draw(t, "leader") }
		draw := func() {
			next := &placement.Shard{ID: 1, Version: wish.Version + 1, NextSerial: wish.NextSerial}
			anchor := false // a voter that can be there without another one on its node going first
			for node := uint64(1); node <= 6; node++ {
				r, had := wish.Replica(node)
				what := rapid.IntRange(0, 3).Draw(t, fmt.Sprintf("node %d", node))
				switch {
				case what == 0:
					continue
				case !had:
					r = placement.Replica{Node: node, Serial: next.NextSerial}
					next.NextSerial++
				}
				r.Voter = what < 3
				next.Replicas = append(next.Replicas, r)
				if r.Voter {
					next.Preferred = node
					other := func(id uint64) bool { return placement.NodeOf(id) == node && id != r.ID() }
					anchor = anchor || !slices.ContainsFunc(g.conf.Voters, other) && !slices.ContainsFunc(g.conf.VotersOutgoing, other)
				}
			}
			if anchor {
				wish = next
			}
		}
		for range rapid.IntRange(5, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "act") {
			case 0:
				draw()
			case 1:
				node := uint64(rapid.IntRange(1, 6).Draw(t, "node"))
				g.down[node] = !g.down[node]
				if g.leader != 0 && (!g.up(g.leader) || !g.alive()) {
					g.leader = 0
				}
			case 2:
				g.elect(pick)
			case 3:
				g.last += uint64(rapid.IntRange(0, 500).Draw(t, "more"))
			case 4, 5:
				g.replicate(uint64(rapid.IntRange(0, 2000).Draw(t, "catch up")))
			default:
				if g.leader == 0 {
					g.elect(pick)
				}
				if g.leader != 0 {
					g.step(wish)
				}
			}
		}
		clear(g.down)
		for i := 0; ; i++ {
			if g.leader == 0 {
				g.elect(func(ids []uint64) uint64 { return ids[0] })
			}
			if g.step(wish).Kind == placement.Settled {
				break
			}
			g.replicate(1 << 40)
			if i > 60 {
				t.Fatalf("it does not come to %v: it is at %v, led by %d: %s", wish, g.conf, g.leader, placement.Next(wish, g.view()).Why)
			}
		}
		if placement.NodeOf(g.leader) != wish.Preferred {
			t.Fatalf("node %d leads, wished is %d", placement.NodeOf(g.leader), wish.Preferred)
		}
	})
}

// TestReconcileSteps tells the usual ways step by step.
func TestReconcileSteps(t *testing.T) {
	for _, test := range []struct {
		name string
		wish placement.Shard
		down []uint64
		want string
	}{
		{"one to three", placement.Shard{Replicas: []placement.Replica{v(1, 0), v(2, 1), v(3, 2)}, Preferred: 2}, nil,
			"change 1 +[2.1], wait 2.1, change 1 +[2.1 3.2], wait 3.2, change 1 2.1 3.2 & 1, change 1 2.1 3.2, transfer 2.1, settled"},
		{"one to three, one is down", placement.Shard{Replicas: []placement.Replica{v(1, 0), v(2, 1), v(3, 2)}, Preferred: 1}, []uint64{3},
			"change 1 +[2.1], wait 2.1, change 1 +[2.1 3.2], wait 3.2, wait 3.2"},
		{"to another node", placement.Shard{Replicas: []placement.Replica{v(2, 1)}, Preferred: 2}, nil,
			"change 1 +[2.1], wait 2.1, change 2.1 & 1, transfer 2.1, change 2.1, settled"},
		{"two nodes", placement.Shard{Replicas: []placement.Replica{v(1, 0), l(2, 1)}}, nil,
			"change 1 +[2.1], wait 2.1, settled"},
	} {
		g := newGroup(t)
		for _, n := range test.down {
			g.down[n] = true
		}
		var got []string
		test.wish.NextSerial = 3
		for range 8 {
			s := g.step(&test.wish)
			got = append(got, describe(s, g.conf))
			if s.Kind == placement.Settled || len(got) > 4 && s.Kind == placement.Wait {
				break
			}
			if s.Kind == placement.Wait {
				g.replicate(1 << 40)
			}
		}
		if got := strings.Join(got, ", "); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", test.name, got, test.want)
		}
	}
}

// TestReconcileWaits: no step needs a replica that does not answer or is behind.
func TestReconcileWaits(t *testing.T) {
	up, behind := placement.Progress{Match: 1000, Active: true}, placement.Progress{Match: 10, Active: true}
	silent := placement.Progress{Match: 1000}
	three := []uint64{1, 2, 3}
	for _, test := range []struct {
		name     string
		conf     *raftpb.ConfState
		wish     placement.Shard
		progress map[uint64]placement.Progress
		pending  bool
		want     placement.StepKind
		why      string
	}{
		{"smaller without the dead", &raftpb.ConfState{Voters: three}, placement.Shard{Replicas: []placement.Replica{v(1, 0)}},
			map[uint64]placement.Progress{2: up, 3: silent}, false, placement.Change, "voters become 1.0"},
		{"smaller with the dead", &raftpb.ConfState{Voters: three}, placement.Shard{Replicas: []placement.Replica{v(1, 0), v(3, 0)}},
			map[uint64]placement.Progress{2: up, 3: silent}, false, placement.Wait, "too few voters are responding"},
		{"no quorum now", &raftpb.ConfState{Voters: three}, placement.Shard{Replicas: []placement.Replica{v(1, 0)}},
			map[uint64]placement.Progress{2: silent, 3: silent}, false, placement.Wait,
			"too few voters are responding"},
		{"preferred leader is dead", &raftpb.ConfState{Voters: three}, placement.Shard{Replicas: []placement.Replica{v(1, 0), v(2, 0), v(3, 0)}, Preferred: 3},
			map[uint64]placement.Progress{2: up, 3: silent}, false, placement.Wait, "lagging or unresponsive"},
		{"preferred leader is behind", &raftpb.ConfState{Voters: three}, placement.Shard{Replicas: []placement.Replica{v(1, 0), v(2, 0), v(3, 0)}, Preferred: 2},
			map[uint64]placement.Progress{2: behind, 3: up}, false, placement.Wait, "lagging or unresponsive"},
		{"preferred leader learns", &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}, placement.Shard{Replicas: []placement.Replica{v(1, 0), l(2, 0)}, Preferred: 2},
			map[uint64]placement.Progress{2: up}, false, placement.Wait, "lagging or unresponsive"},
		{"joint", &raftpb.ConfState{Voters: three, VotersOutgoing: []uint64{1}}, placement.Shard{},
			map[uint64]placement.Progress{2: up, 3: up}, false, placement.Change, "voters are"},
		{"leader goes in joint", &raftpb.ConfState{Voters: []uint64{2, 3}, VotersOutgoing: three}, placement.Shard{Preferred: 3},
			map[uint64]placement.Progress{2: up, 3: up}, false, placement.Transfer, "the leader is being removed"},
		{"leader goes in joint, others are behind", &raftpb.ConfState{Voters: []uint64{2, 3}, VotersOutgoing: three}, placement.Shard{},
			map[uint64]placement.Progress{2: behind, 3: silent}, false, placement.Wait,
			"no remaining voter has caught up"},
		{"leader goes, and who is to lead stays", &raftpb.ConfState{Voters: three, Learners: []uint64{4, 5}}, placement.Shard{Replicas: []placement.Replica{v(3, 0), v(4, 0), v(5, 0)}, Preferred: 3},
			map[uint64]placement.Progress{2: up, 3: up, 4: up, 5: up}, false, placement.Transfer,
			"the leader is being removed"},
		{"leader goes, and who is to lead has no vote yet", &raftpb.ConfState{Voters: three, Learners: []uint64{4, 5}}, placement.Shard{Replicas: []placement.Replica{v(3, 0), v(4, 0), v(5, 0)}, Preferred: 4},
			map[uint64]placement.Progress{2: up, 3: up, 4: up, 5: up}, false, placement.Change, "voters become"},
		{"under way", &raftpb.ConfState{Voters: three}, placement.Shard{Replicas: []placement.Replica{v(1, 0)}},
			map[uint64]placement.Progress{2: up, 3: up}, true, placement.Wait, "in progress"},
		{"left by itself", &raftpb.ConfState{Voters: three, VotersOutgoing: []uint64{1}, AutoLeave: proto.Bool(true)}, placement.Shard{},
			map[uint64]placement.Progress{2: up, 3: up}, false, placement.Wait, "automatically"},
		{"no voter any more", &raftpb.ConfState{Voters: []uint64{2, 3}}, placement.Shard{},
			map[uint64]placement.Progress{2: up, 3: up}, false, placement.Wait, "no longer a voter"},
		{"nothing would remain", &raftpb.ConfState{Voters: []uint64{1}}, placement.Shard{Replicas: []placement.Replica{v(1, 5)}},
			nil, false, placement.Wait, "no voter would remain"},
		{"wished before the group was changed", &raftpb.ConfState{Voters: []uint64{1, 3, v(4, 6).ID()}}, placement.Shard{Replicas: []placement.Replica{v(1, 0), v(2, 0), v(3, 0)}},
			map[uint64]placement.Progress{2: up, 3: up, v(4, 6).ID(): up}, false, placement.Wait,
			"newer desired placement"},
	} {
		test.wish.NextSerial = 6
		s := placement.Next(&test.wish, placement.Group{Self: 1, Conf: test.conf, Last: 1000, Progress: test.progress, Pending: test.pending})
		if s.Kind != test.want || !strings.Contains(s.Why, test.why) {
			t.Errorf("%s: %s: %q, want %s: %q", test.name, s.Kind, s.Why, test.want, test.why)
		}
	}
}

func describe(s placement.Step, c *raftpb.ConfState) string {
	list := func(ids []uint64) string {
		var names []string
		for _, id := range ids {
			names = append(names, strings.TrimSuffix(fmt.Sprintf("%d.%d", placement.NodeOf(id), placement.SerialOf(id)), ".0"))
		}
		return strings.Join(names, " ")
	}
	text := s.Kind.String()
	if s.Kind == placement.Change {
		text += " " + list(c.Voters)
		if len(c.VotersOutgoing) > 0 {
			text += " & " + list(c.VotersOutgoing)
		}
		if len(c.Learners) > 0 {
			text += " +[" + list(c.Learners) + "]"
		}
	} else if s.To != 0 {
		text += " " + list([]uint64{s.To})
	}
	return text
}
