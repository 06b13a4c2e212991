package agreement

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// TestClockSetBack: a clock that is set back by a minute delays neither the next question nor the end of the one that is open.
func TestClockSetBack(t *testing.T) {
	conf := &raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	leader := Leader{Every: Every.Microseconds(), Shard: 1, Shards: 1, Conf: conf, Own: 1, Proposed: 5}
	var m Machine
	now := int64(1_000_000_000)
	if q, _ := m.Ask(now, leader); q == nil {
		t.Fatal("nothing is asked at first")
	}
	if m.Due(now+1) != nil || m.asked == nil {
		t.Fatal("no time is given for answers")
	}
	now -= time.Minute.Microseconds()
	m.Due(now)
	if m.asked != nil {
		t.Error("the question is still open behind a clock that was set back")
	}
	leader.Proposed = 6
	now += Every.Microseconds()
	m.Ask(now, leader)
	now -= time.Minute.Microseconds()
	m.asked = nil
	if q, _ := m.Ask(now, leader); q == nil {
		t.Error("nothing is asked behind a clock that was set back")
	}
}

func TestStretchEndsAtTheIdleInterval(t *testing.T) {
	for _, c := range []struct{ stretch, entries, want int }{{0, 1, 24}, {4, 1, 6}, {100, 1, 2}, {4, 0, 2}} {
		leader := Leader{Every: Every.Microseconds(), Stretch: c.stretch, Shard: 1, Shards: 1, Own: 1, Proposed: 1,
			Conf: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
		var m Machine
		checks := 0
		for now := time.Hour; now < time.Hour+2*time.Minute; now += time.Second {
			leader.Proposed += uint64(c.entries)
			m.Due(now.Microseconds())
			q, _ := m.Ask(now.Microseconds(), leader)
			if q != nil {
				checks++
			}
		}
		if checks != c.want {
			t.Errorf("%+v: %d checks in two minutes", c, checks)
		}
	}
}
