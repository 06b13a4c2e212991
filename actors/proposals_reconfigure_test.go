package actors_test

import (
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
)

// change is a change of a configuration in Raft's short words; several together are joint, none leave that.
func change(t interface{ Fatal(...any) }, words string) []byte {
	cc := &raftpb.ConfChangeV2{}
	var err error
	if cc.Changes, err = raftpb.ConfChangesFromString(words); err != nil {
		t.Fatal(err)
	}
	if len(cc.Changes) == 0 { // leaves a joint configuration; it must not look like the entry that begins a term
		cc.Context = []byte("leave")
	}
	if len(cc.Changes) > 1 {
		cc.Transition = raftpb.ConfChangeTransitionJointExplicit.Enum()
	}
	data, err := proto.Marshal(cc)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// expectConf compares the configuration that is committed.
func (r *replica) expectConf(t *testing.T, want string) {
	t.Helper()
	if r.failed != nil {
		t.Fatal(r.failed)
	}
	if got := raft.DescribeConfState(r.conf); !strings.HasPrefix(got, want) {
		t.Errorf("the configuration is %s, want %s", got, want)
	}
}

// TestReconfigure: a change of the configuration takes its place among the entries, and what runs before and behind it goes on.
func TestReconfigure(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	round := r.round
	var batches []*actors.Batch
	publish := func() {
		b := &actors.Batch{Events: []actors.Event{w.event("a", "+x", "")}}
		batches = append(batches, b)
		w.publish(b)
	}
	for _, step := range []struct{ words, want string }{
		{"l2", "Voters:[1] VotersOutgoing:[] Learners:[2]"},
		{"v2 l3", "Voters:[1 2] VotersOutgoing:[1] Learners:[3]"}, // joint
		{"", "Voters:[1 2] VotersOutgoing:[] Learners:[3]"},       // and left
		{"r1 r2", "Voters:[1 2] VotersOutgoing:[] Learners:[3]"},  // not allowed
		{"r3", "Voters:[1 2] VotersOutgoing:[] Learners:[]"},
	} {
		publish()
		r.step(actors.Reconfigure{Change: change(t, step.words)})
		r.step(actors.Reconfigure{Change: change(t, "r2")}) // one is under way
		publish()
		r.idle()
		publish()
		if r.shard.Settled() {
			t.Error("a change is under way, and all is said to be settled")
		}
		w.settle()
		r.expectConf(t, step.want)
	}
	for i, b := range batches {
		if b.Refused != actors.Folded || b.Results[0].Seq != uint64(i+1) {
			t.Errorf("event %d: %v %+v", i+1, b.Refused, b.Results)
		}
	}
	if r.round != round || !r.shard.Leading() || !r.shard.Settled() || r.shard.Stats.Activations != 1 {
		t.Errorf("round %d, leading %t, %d activations", r.round, r.shard.Leading(), r.shard.Stats.Activations)
	}
	// made for another configuration
	r.step(actors.Reconfigure{Change: change(t, "r2"), For: &raftpb.ConfState{Voters: []uint64{1, 3}}})
	r.lose()
	r.step(actors.Reconfigure{Change: change(t, "r2")}) // who follows changes nothing
	w.settle()
	r.expectConf(t, "Voters:[1 2] VotersOutgoing:[] Learners:[]")
	r.lead()
	r.step(actors.Reconfigure{Change: change(t, "r2"), For: r.conf})
	w.settle()
	r.expectConf(t, "Voters:[1] VotersOutgoing:[] Learners:[]")
}

// TestNextLeaderLeavesJoint: a joint configuration that a leader left behind stays until the next one is asked to leave it.
func TestNextLeaderLeavesJoint(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	r.step(actors.Reconfigure{Change: change(t, "v2 l3")})
	r.commit(1)
	r.expectConf(t, "Voters:[1 2] VotersOutgoing:[1] Learners:[3]")
	r.crash(0)
	r.lead()
	w.settle()
	r.expectConf(t, "Voters:[1 2] VotersOutgoing:[1] Learners:[3]")
	r.step(actors.Reconfigure{Change: change(t, ""), For: r.conf})
	w.settle()
	r.expectConf(t, "Voters:[1 2] VotersOutgoing:[] Learners:[3]")
}

// TestTwoConfigurations: a shard that finds another configuration than Raft stops.
func TestTwoConfigurations(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	r.step(actors.Reconfigure{Change: change(t, "l2")})
	e := r.proposed[0]
	var fx actors.Effects
	err := r.shard.Step(w.now, &actors.Committed{Entries: []*raftpb.Entry{e}, Confs: map[uint64]*raftpb.ConfState{e.GetIndex(): {Voters: []uint64{1, 2}}}}, &fx)
	if err == nil ||
		!strings.Contains(err.Error(), "shard 1 index 2: conflicting Raft configurations after one entry") {
		t.Errorf("%v", err)
	}
	r.shard.Abandon(&fx)
}
