package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// TestAnswersAreRemembered: at no tick does an idle leader take a replica that answers for one that does not, or else a node that stops
// finds nobody to hand a shard to.
func TestAnswersAreRemembered(t *testing.T) {
	c := three(t)
	for range 3 * electionTicks {
		c.pass(1)
		s, _ := c.leader().host.Status(1)
		for id, p := range s.Progress {
			if !p.Heard() {
				t.Fatalf("replica %x is not heard", id)
			}
		}
	}
}

// TestVotesAreAnswers: a node that was elected this moment knows of a replica that answers, or else it finds nobody to hand over to when it is
// to stop just then.
func TestVotesAreAnswers(t *testing.T) {
	c := three(t)
	heir := c.other()
	c.must(c.leader().host.Transfer(1, heir.replica))
	for c.goOn(); ; c.goOn() {
		if s, _ := heir.host.Status(1); s.Leading {
			if !slices.ContainsFunc(s.Conf.GetVoters(), func(id uint64) bool { return id != s.Replica && s.Progress[id].Heard() }) {
				t.Error("it leads, and takes all others for dead")
			}
			return
		}
		if len(c.network) == 0 {
			t.Fatal("it was not elected")
		}
		c.deliver(0, false)
	}
}

// TestLeaderThatIsToGo: a leader that is none of the voters to come stays in the joint configuration, and leads, until it has
// handed over; whom it hands over to leaves it.
func TestLeaderThatIsToGo(t *testing.T) {
	c := three(t)
	l, to := c.leader(), c.other()
	var all []*raftpb.ConfChangeSingle
	for _, n := range c.nodes {
		if n != to && n.replica != 0 {
			all = append(all, &raftpb.ConfChangeSingle{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &n.replica})
		}
	}
	l.machine.change(encode(all))
	c.settle()
	st, _ := l.host.Status(1)
	if !st.Leading || !slices.Contains(st.Conf.GetVotersOutgoing(), l.replica) || slices.Contains(st.Conf.GetVoters(), l.replica) {
		t.Fatalf("leading %t, with the configuration %v", st.Leading, st.Conf)
	}
	c.must(l.host.Transfer(1, to.replica))
	c.settle()
	st, _ = to.host.Status(1)
	if c.leader() != to || len(st.Conf.GetVotersOutgoing()) > 0 || len(st.Conf.GetVoters()) != 1 {
		t.Errorf("n%d leads, with the configuration %v", c.leader().id, st.Conf)
	}
}

func TestReadIsConfirmedWhenTheOtherVotersLeave(t *testing.T) {
	c := three(t)
	l, last := c.leader(), c.other()
	var removals []*raftpb.ConfChangeSingle
	for _, n := range c.nodes {
		if n != last {
			removals = append(removals, &raftpb.ConfChangeSingle{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &n.replica})
		}
	}
	l.machine.change(encode(removals))
	c.settle()
	c.must(l.host.Transfer(1, last.replica))
	for c.goOn() || len(c.network) > 0 {
		if last.machine.leading && len(last.machine.asks) == 0 && len(c.network) > 0 {
			last.machine.confirm()
		}
		if len(c.network) > 0 {
			c.deliver(0, false)
		}
	}
	if c.seen["confirmed"] == 0 || len(last.machine.asks) > 0 {
		t.Errorf("%d reads were confirmed, and %d still wait", c.seen["confirmed"], len(last.machine.asks))
	}
}

// TestTransfer: with nothing under way a hand-over loses nothing. What is proposed all the same is lost and said to be.
func TestTransfer(t *testing.T) {
	c := three(t)
	l, to := c.leader(), c.other()
	lost := c.seen["lost"]
	c.must(l.host.Transfer(1, to.replica))
	c.settle()
	if n := c.leader(); n != to || c.seen["lost"] != lost+1 {
		t.Fatalf("n%d was to lead; lost %d times", to.id, c.seen["lost"]-lost)
	}
	for _, test := range []struct {
		from *node
		to   uint64
		says string
	}{
		{l, to.replica, "is not the leader"},
		{to, 77, "not a voter"},
		{to, to.replica, ""},
	} {
		if err := test.from.host.Transfer(1, test.to); fmt.Sprint(err) != "<nil>" && test.says == "" || test.says != "" && !strings.Contains(fmt.Sprint(err), test.says) {
			t.Errorf("%v", err)
		}
	}
	l, to = to, l
	to.down = true // its host stays as it is
	l.machine.propose()
	c.settle()
	c.must(l.host.Transfer(1, to.replica))
	if st, _ := l.host.Status(1); st.Transferring != to.replica {
		t.Error("nobody is said to take over")
	}
	l.machine.propose()
	l.machine.propose()
	c.settle()
	if len(l.machine.flights) > 0 || l.machine.leading {
		t.Error("what was proposed meanwhile is not said to be lost")
	}
	c.until("it leads on", func() bool { return l.machine.leading })
	if st, _ := l.host.Status(1); st.Transferring != 0 {
		t.Error("somebody is still to take over")
	}
	c.pass(2 * electionTicks)
	if err := l.host.Transfer(1, to.replica); err == nil || !strings.Contains(err.Error(), "is lagging, at index") {
		t.Errorf("handed over to who is not there: %v", err)
	}
	to.down = false
	c.until("all are equal", c.equal)
}

// TestNobodyConfirmsAlone: a leader that hears of nobody is never confirmed, and stands down.
func TestNobodyConfirmsAlone(t *testing.T) {
	c := three(t)
	l := c.leader()
	l.machine.confirm()
	c.settle()
	if c.seen["confirmed"] != 1 {
		t.Fatalf("a leader is confirmed %d times", c.seen["confirmed"])
	}
	for _, n := range c.nodes {
		if n != l {
			l.cut[n.id], n.cut[l.id] = true, true
		}
	}
	l.machine.confirm()
	l.machine.propose()
	c.until("another leads", func() bool { n := c.leader(); return n != nil && n != l })
	c.leader().machine.propose()
	c.settle()
	c.until("it stands down", func() bool { return !l.machine.leading })
	if c.seen["confirmed"] != 1 {
		t.Errorf("confirmed %d times", c.seen["confirmed"])
	}
	clear(l.cut)
	for _, n := range c.nodes {
		clear(n.cut)
	}
	c.until("all are equal", c.equal)
	// who follows asks nobody: the answer would be another's
	o := c.other()
	o.host.Confirm(1, 99)
	o.round(false)
	for _, m := range c.network {
		t.Errorf("sends %v", m.M)
	}
	o.run()
}
