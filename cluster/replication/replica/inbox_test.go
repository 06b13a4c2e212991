package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func TestAcksWaitForTheNextInput(t *testing.T) {
	l, wakes := newLeader(t), 0
	l.wake = func() { wakes++ }
	expect := func(what string, want int, inputs ...any) {
		t.Helper()
		wakes = 0
		for _, in := range inputs {
			l.Post(in)
		}
		if wakes != want {
			t.Errorf("%s: %d wake-ups, want %d", what, wakes, want)
		}
	}
	send := func() *actors.Ack {
		l.run(l.batch(0, &probev1.Passed{Token: "x"}))
		return &actors.Ack{From: l.set.Table().Shard("", "mirror", "relay"), Mark: persistence.Mark{Index: l.last + 1}}
	}
	expect("two acks", 0, send(), send())
	expect("ticks after them", 1, actors.Tick{}, actors.Tick{})
	l.run()
	if l.Status().TakenIn != l.last {
		t.Errorf("delivered through %d of %d", l.Status().TakenIn, l.last)
	}
	ack := send()
	expect("a refusal", 1, &actors.Ack{From: ack.From, Refused: true})
	l.run()
	expect("an ack while a target lags", 1, ack)
}

func TestFollowerAppliesEntriesAtItsTick(t *testing.T) {
	entry := func(size int) *actors.Committed {
		return &actors.Committed{Entries: []*raftpb.Entry{{Data: make([]byte, size)}}}
	}
	change := entry(1)
	change.Confs = map[uint64]*raftpb.ConfState{1: {}}
	follow := func(l *leader) { l.run(actors.Lost{}) }
	for _, c := range []struct {
		name    string
		prepare func(*leader)
		inputs  []any
		wakes   int
	}{
		{"follower", follow, []any{entry(1000), entry(1000)}, 0},
		{"many bytes", follow, []any{entry(maxWaitingEntries / 2), entry(maxWaitingEntries / 2)}, 1},
		{"change of the replicas", follow, []any{change}, 1},
		{"election", follow, []any{entry(1), actors.Lead{Term: 2, Round: 2}}, 1},
		{"leader", func(*leader) {}, []any{entry(1)}, 1},
		{"first entry of a term", func(l *leader) { l.run(actors.Lead{Term: 2, Round: 2}) }, []any{entry(0)}, 1},
		{"pending split", func(l *leader) { l.run(actors.Lost{}, PrepareSplit{Child: 3}) }, []any{entry(1)}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, wakes := newLeader(t), 0
			c.prepare(l)
			l.wake = func() { wakes++ }
			for _, in := range c.inputs {
				l.Post(in)
			}
			if wakes != c.wakes || wakes == 0 && !l.Awake() {
				t.Errorf("%d wake-ups, want %d; gets the next tick: %v", wakes, c.wakes, l.Awake())
			}
		})
	}
}
