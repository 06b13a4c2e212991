package replication

import (
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
)

// other is a node that does not lead.
func (c *cluster) other() *node {
	for _, n := range c.nodes {
		if n.machine != nil && !n.machine.leading {
			return n
		}
	}
	return nil
}

// TestVotesAreAskedForBehindTheSync: a request for a vote says how long the log is; it leaves when that is durable, and so do
// votes.
func TestVotesAreAskedForBehindTheSync(t *testing.T) {
	c := three(t)
	n := c.other()
	asked := 0
	for range 3 * electionTicks {
		n.tick()
		b := n.store.NewBatch()
		sync, err := n.host.Collect(b)
		c.must(err)
		for _, m := range n.host.Messages() {
			if typ := m.M.GetType(); typ == raftpb.MsgVote || typ == raftpb.MsgPreVote {
				t.Fatalf("%v leaves before the sync", typ)
			}
		}
		if sync {
			c.must(b.Commit(pebble.Sync))
			c.must(n.host.Persisted())
		}
		for _, m := range n.host.Messages() {
			if m.M.GetType() == raftpb.MsgPreVote {
				asked++
			}
		}
	}
	if asked == 0 {
		t.Error("it never asked for votes")
	}
}

// TestAppendsLeaveBeforeTheSync: followers write while the leader does, and answer when they have synced.
func TestAppendsLeaveBeforeTheSync(t *testing.T) {
	c := three(t)
	l := c.leader()
	l.machine.propose()
	b := l.store.NewBatch()
	sync, err := l.host.Collect(b)
	c.must(err)
	sent := l.host.Messages()
	if !sync || len(sent) != 2 || sent[0].M.GetType() != raftpb.MsgApp || len(sent[0].M.GetEntries()) != 1 || sent[0].To == sent[1].To {
		t.Fatalf("sync %t, %v leaves at once", sync, sent)
	}
	n := c.nodes[sent[0].To-1]
	c.must(n.host.Step(1, sent[0].M))
	fb := n.store.NewBatch()
	if sync, err = n.host.Collect(fb); err != nil || !sync {
		t.Fatalf("a follower need not sync: %v", err)
	}
	if early := n.host.Messages(); len(early) > 0 {
		t.Fatalf("a follower answers before its sync: %v", early)
	}
	c.must(fb.Commit(pebble.Sync))
	c.must(n.host.Persisted())
	answers := n.host.Messages()
	if len(answers) != 1 || answers[0].M.GetType() != raftpb.MsgAppResp {
		t.Fatalf("the answer is %v", answers)
	}
	// one other disk is not a quorum of three
	c.must(l.host.Step(1, answers[0].M))
	if l.loop.Tell(func(e Event) { t.Errorf("told before the leader's own sync: %T", e.Input) }); t.Failed() {
		t.FailNow()
	}
	c.must(b.Commit(pebble.Sync))
	c.must(l.host.Persisted())
	c.settle()
	if len(l.machine.flights) > 0 {
		t.Error("it is not committed")
	}
}

// TestReplicasMove: the shard moves to three other nodes while it works: images, a joint change, a leader that hands over before
// it is removed. Those that were removed and do not know it do no harm.
func TestReplicasMove(t *testing.T) {
	c := newCluster(t, 6, 3)
	c.wish([]uint64{1, 2, 3}, nil)
	c.until("three vote", c.reached)
	c.wish([]uint64{4, 5, 6}, nil)
	for range 30 {
		if l := c.leader(); l != nil {
			l.machine.propose()
		}
		c.pass(1)
	}
	c.until("three others vote", c.reached)
	c.until("they are equal", c.equal)
	if c.seen["image"] != 5 || c.seen["transfer"] != 1 || c.seen["lead"] != 2 {
		t.Errorf("happened: %v", c.seen)
	}
	term, lost := c.leader().machine.term, c.seen["lost"]
	c.pass(10 * electionTicks)
	if l := c.leader(); l == nil || l.machine.term != term || c.seen["lost"] != lost {
		t.Error("who was removed disturbed the others")
	}
	for _, n := range c.nodes[:3] {
		n.leave()
	}
	c.wish([]uint64{1, 4, 5}, nil)
	if c.nodes[0].replica != ReplicaID(1, 1) || NodeOf(c.nodes[0].replica) != 1 {
		t.Fatalf("replica %x", c.nodes[0].replica)
	}
	c.until("the first is back under another id", c.reached)
	c.until("it is equal", c.equal)
}

// TestRemovedReplicaKnows: a replica that is removed hears of it, though nobody sends it anything behind that; and who only would be told
// what is committed is told with the next heartbeat.
func TestRemovedReplicaKnows(t *testing.T) {
	c := three(t)
	l := c.leader()
	others := slices.DeleteFunc([]uint64{1, 2, 3}, func(id uint64) bool { return id == l.id })
	stays, goes := c.nodes[others[0]-1], c.nodes[others[1]-1]
	l.machine.propose()
	c.settle()
	if st, _ := l.host.Status(1); st.Applied != st.Last {
		t.Errorf("the leader has not applied what two have: %+v", st)
	}
	if st, _ := stays.host.Status(1); st.Applied == st.Last {
		t.Error("a replica was told at once that an entry is committed, and had to answer")
	}
	c.until("they are equal", c.equal)
	c.wish([]uint64{l.id, stays.id}, nil)
	c.until("two vote", c.reached)
	c.settle()
	if conf := goes.machine.index.Conf(); slices.Contains(conf.GetVoters(), goes.replica) || slices.Contains(conf.GetVotersOutgoing(), goes.replica) {
		t.Errorf("who was removed knows only of %v", conf)
	}
}

// TestNewReplicaWaits: a replica that was just told to exist elects nobody and is not elected, for as long as it takes.
func TestNewReplicaWaits(t *testing.T) {
	c := newCluster(t, 1, 1)
	n := c.nodes[0]
	n.replica = ReplicaID(1, 4)
	n.host.Remove(1)
	n.add()
	c.must(n.host.Campaign())
	c.pass(10 * electionTicks)
	if st, ok := n.host.Status(1); !ok || st.Leading || st.Term != 0 || len(st.Conf.GetVoters()) != 0 || st.Replica != n.replica {
		t.Errorf("%+v", st)
	}
}

// TestRefusedChange: a change that is not allowed, and one that Raft would follow up by itself, come to nothing; what was
// proposed behind them goes on.
func TestRefusedChange(t *testing.T) {
	c := three(t)
	l := c.leader()
	lost := c.seen["lost"]
	for _, cc := range []*raftpb.ConfChangeV2{
		{Changes: []*raftpb.ConfChangeSingle{
			{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: proto.Uint64(c.voters[0])}, {Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: proto.Uint64(c.voters[1])},
			{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: proto.Uint64(c.voters[2])}}, Transition: raftpb.ConfChangeTransitionJointExplicit.Enum()},
		{Changes: []*raftpb.ConfChangeSingle{
			{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: proto.Uint64(9)}, {Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: proto.Uint64(8)}}},
		{},
		{Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: proto.Uint64(7)}}, Transition: raftpb.ConfChangeTransition(5).Enum()},
	} {
		data, err := proto.Marshal(cc)
		c.must(err)
		l.machine.change(append([]byte{}, data...))
		l.machine.propose()
		c.settle()
	}
	c.pass(3)
	if !c.reached() || c.seen["lost"] != lost || len(l.machine.flights) > 0 {
		t.Errorf("the configuration is %v", l.machine.index.Conf())
	}
}

// TestGroupFailsAlone: a group that was promised what its log does not have, because its disk was taken away under its id, ends
// with a reason, and the other groups of the node go on.
func TestGroupFailsAlone(t *testing.T) {
	b := newBench(t, vfs.NewMem(), 2)
	if err := b.host.Step(1, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(3), Commit: proto.Uint64(50)}); err != nil {
		t.Fatal(err)
	}
	events := b.host.Events()
	if f, ok := events[0].Input.(Failed); !ok || events[0].Shard != 1 || !strings.Contains(f.Err.Error(), "shard 1: raft: tocommit(50) is out of range") {
		t.Fatalf("%v", events)
	}
	b.campaign()
	b.want(b.run(), `lead 1.1, committed 1@1=""`)
	if err := b.host.Propose(1, actors.Proposal{Term: 1, Round: 1, Index: 1}); err != nil {
		t.Error(err)
	}
	if _, ok := b.host.Status(1); ok {
		t.Error("it is still there")
	}
}

// TestSentIsWritten: where an entry whose sends have left is not written, nothing may be written any more, so the node must stop.
func TestSentIsWritten(t *testing.T) {
	sent := func(round, index uint64) actors.Proposal {
		return actors.Proposal{Term: 1, Round: round, Index: index, Data: []byte("a"), Sent: true}
	}
	breaks := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(3), Commit: proto.Uint64(50)}
	wantStop := func(when string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "sends were already dispatched") {
			t.Errorf("%s: %v", when, err)
		}
	}
	wantStop("there is no place for it", leader(t).host.Propose(1, sent(1, 9)))
	wantStop("the shard has begun anew", leader(t).host.Propose(1, sent(2, 2)))

	b := leader(t)
	if err := b.host.Propose(1, sent(1, 2)); err != nil {
		t.Fatal(err)
	}
	b.collect()
	wantStop("the group fails before the sync", b.host.Step(1, breaks))
	wantStop("the group has failed", b.host.Propose(1, sent(1, 3)))

	b = leader(t)
	if err := b.host.Propose(1, sent(1, 2)); err != nil {
		t.Fatal(err)
	}
	b.run()
	if err := b.host.Step(1, breaks); err != nil {
		t.Errorf("the entry is durable, and the group fails alone: %v", err)
	}
}

// TestStrangeMessages: what is not for this replica, or no message between replicas, changes nothing.
func TestStrangeMessages(t *testing.T) {
	b := leader(t)
	for _, m := range []*raftpb.Message{
		{Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(2), To: proto.Uint64(1 | 1<<32), Term: proto.Uint64(9)},
		{Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(1), To: proto.Uint64(1), Term: proto.Uint64(9)},
		{Type: raftpb.MsgHeartbeat.Enum(), To: proto.Uint64(1), Term: proto.Uint64(9)},
		{Type: raftpb.MsgHup.Enum(), From: proto.Uint64(2), To: proto.Uint64(1)},
		{Type: raftpb.MsgProp.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(1), Entries: []*raftpb.Entry{{Data: []byte("x")}}},
		{Type: raftpb.MsgReadIndex.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(1), Entries: []*raftpb.Entry{{Data: []byte("x")}}},
		{Type: raftpb.MsgSnap.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(9)},
		{Type: raftpb.MsgStorageAppendResp.Enum(), From: proto.Uint64(1<<64 - 1), To: proto.Uint64(1), Term: proto.Uint64(9), Index: proto.Uint64(1)},
		{Type: raftpb.MsgApp.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(9), Index: proto.Uint64(1), Entries: []*raftpb.Entry{{Index: proto.Uint64(5)}}},
		{Type: raftpb.MsgAppResp.Enum(), From: proto.Uint64(2), To: proto.Uint64(1), Term: proto.Uint64(1), Index: proto.Uint64(1)},
	} {
		if err := b.host.Step(1, m); err != nil {
			t.Errorf("%v: %v", m, err)
		}
		b.want(b.run(), "")
	}
	b.propose(1, 1, 2, "x")
	b.want(b.run(), `committed 2@1="x"`)
}

// bulk proposes large entries without a machine's doing and returns what the leader sends to each node meanwhile.
func (c *cluster) bulk(l *node, entries, size int, quiet ...uint64) {
	for range entries {
		l.machine.bulk(size)
		for range 4 {
			l.round(false)
			c.network = slices.DeleteFunc(c.network, func(m Message) bool {
				if slices.Contains(quiet, m.To) {
					c.seen["dropped bytes"] += bytesOf(m)
					return true
				}
				return false
			})
			for len(c.network) > 0 {
				c.deliver(0, false)
			}
			for _, n := range c.nodes {
				if !n.down && n != l {
					n.round(false)
				}
			}
			for len(c.network) > 0 {
				c.deliver(0, false)
			}
			for _, n := range c.nodes {
				if !n.down {
					n.run()
				}
			}
		}
	}
}

func bytesOf(m Message) (n int) {
	for _, e := range m.M.GetEntries() {
		n += len(e.GetData())
	}
	return n
}

// TestDeadFollowerCostsNothing: for a follower that is away a leader keeps nothing in memory, and what it sends stops at the bound
// of what may be in flight. When it is back it is sent what it lacks from disk, a bounded amount in each round, without an image.
func TestDeadFollowerCostsNothing(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.tail = 64 << 20
	for _, n := range c.nodes {
		n.crash()
		n.start()
	}
	c.wish([]uint64{1, 2, 3}, nil)
	c.until("three vote", c.reached)
	l, away := c.leader(), c.other()
	away.crash()
	images := c.seen["image"]
	const entries, size = 300, 60 << 10
	c.bulk(l, entries, size, away.id)
	if len(l.machine.flights) > 4 {
		t.Fatalf("%d entries are not committed", len(l.machine.flights))
	}
	if got := c.seen["dropped bytes"]; got > maxInflightBytes+maxMessage || got < maxInflightBytes/2 {
		t.Errorf("%d bytes were sent to who is away", got)
	}
	c.settle()
	if kept := l.host.groups[1].log.Kept(); kept > 128<<10 {
		t.Errorf("%d bytes are kept in memory", kept)
	}
	l.host.NodeUnreachable(away.id)
	if st, _ := l.host.Status(1); st.Progress[away.replica].State != tracker.StateProbe {
		t.Errorf("%+v", st.Progress)
	}
	away.start()
	for rounds := 0; ; rounds++ {
		if rounds > 2000 {
			t.Fatal("it does not catch up")
		}
		if rounds%20 == 0 {
			l.tick()
		}
		before := len(c.network)
		l.round(false)
		sent := 0
		for _, m := range c.network[before:] {
			sent += bytesOf(m)
		}
		if sent > maxInflightBytes+maxMessage {
			t.Fatalf("%d bytes in one round", sent)
		}
		for len(c.network) > 0 {
			c.deliver(0, false)
		}
		for _, n := range c.nodes {
			if n != l {
				n.round(false)
				n.run()
			}
		}
		l.run()
		if st, _ := l.host.Status(1); st.Progress[away.replica].Match == st.Last {
			break
		}
	}
	if c.seen["image"] != images {
		t.Error("it was sent an image")
	}
	c.until("all are equal", c.equal)
}

// TestHold: a shard that has no room is given some MiB more at most. Its replica goes on writing what it is sent.
func TestHold(t *testing.T) {
	c := three(t)
	l, f := c.leader(), c.other()
	c.must(f.host.Hold(1, true))
	at, _ := f.machine.index.Applied()
	c.bulk(l, 300, 60<<10)
	st, _ := f.host.Status(1)
	got, _ := f.machine.index.Applied()
	if given := int(got-at) * 60 << 10; given > 2*maxApplying || given == 0 {
		t.Errorf("it was given %d bytes", given)
	}
	if ls, _ := l.host.Status(1); ls.Progress[f.replica].Match < ls.Last-10 || st.Applied != got {
		t.Errorf("its log ends at %d of %d", ls.Progress[f.replica].Match, ls.Last)
	}
	c.must(f.host.Hold(1, false))
	for f.host.Busy() {
		f.round(false)
		bytes := 0
		for _, in := range f.inbox {
			if in, ok := in.(*actors.Committed); ok {
				for _, e := range in.Entries {
					bytes += len(e.GetData())
				}
			}
		}
		if bytes > 3*maxApplying {
			t.Fatalf("%d bytes in one round", bytes)
		}
		f.run()
	}
	c.until("all are equal", c.equal)
}

// TestImageIsRefused: an image takes nothing away. Where the log has what the image ends with, or more is committed, or this
// node leads, it may not be installed.
func TestImageIsRefused(t *testing.T) {
	c := three(t)
	l, f := c.leader(), c.other()
	c.network = nil
	l.machine.propose()
	l.machine.propose()
	l.round(false)
	for len(c.network) > 0 {
		c.deliver(0, false)
	}
	f.round(false) // has them, and knows nothing of a commit
	st, _ := f.host.Status(1)
	for _, test := range []struct {
		n           *node
		index, term uint64
		may         bool
	}{
		{f, st.Last, l.machine.term, false},
		{f, st.Last, l.machine.term + 1, true},
		{f, st.Last + 1, l.machine.term, true},
		{f, st.Commit, l.machine.term + 1, false},
		{l, st.Last + 5, l.machine.term, false},
	} {
		if got := test.n.host.MayInstall(1, test.index, test.term); got != test.may {
			t.Errorf("n%d: an image at %d of term %d may be installed: %t", test.n.id, test.index, test.term, got)
		}
	}
	if f.host.MayInstall(9, 1, 1) {
		t.Error("an image for nobody")
	}
	c.must(f.loop.Pause(1))
	if f.host.MayInstall(1, st.Last+1, l.machine.term) {
		t.Error("an image beside another one that is being installed")
	}
	f.host.Resume(1)
	c.settle()
}

// TestPausedGroupIsStill: between Pause and Resume a group hears, says and writes nothing; then it goes on as if nothing had
// been.
func TestPausedGroupIsStill(t *testing.T) {
	c := three(t)
	l, f := c.leader(), c.other()
	// what a heartbeat tells waits in the batch for something that must be durable
	l.machine.propose()
	c.settle()
	g := f.host.groups[1]
	c.must(f.host.Step(1, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &l.replica, To: &f.replica, Term: &g.term, Commit: proto.Uint64(0)}))
	f.round(false)
	l.machine.propose()
	l.round(false)
	for _, m := range c.network {
		m.M.Commit = proto.Uint64(0)
		c.must(c.nodes[m.To-1].host.Step(1, m.M))
	}
	c.network = nil
	f.round(false)
	c.network = nil
	c.must(f.host.Step(1, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &l.replica, To: &f.replica, Term: &g.term, Commit: &g.last}))
	f.round(false)
	if f.loop.batch.Empty() {
		t.Fatal("nothing waits in the batch")
	}
	c.must(f.loop.Pause(1))
	if !f.loop.batch.Empty() {
		t.Error("what waits in the batch would be written over an image")
	}
	l.machine.propose()
	c.pass(2)
	f.machine.n.host.Confirm(1, 1)
	if f.host.Busy() || len(f.host.Messages()) > 0 {
		t.Error("it does something")
	}
	if st, _ := f.host.Status(1); st.Applied == st.Last+1 {
		t.Errorf("%+v", st)
	}
	f.host.Resume(1)
	c.until("all are equal", c.equal)
	if st, _ := l.host.Status(1); !caughtUp(&st)(f.replica) || st.Progress[f.replica].State != tracker.StateReplicate {
		t.Errorf("%+v", st.Progress)
	}
}

// TestNextChange: from any configuration to any other in steps that are allowed, one learner at a time, and never with fewer
// voters than the smaller of both.
func TestNextChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := func(name string, least int) (voters, learners []uint64) {
			for id := uint64(1); id <= 6; id++ {
				switch rapid.IntRange(0, 2).Draw(t, name) {
				case 0:
					voters = append(voters, id)
				case 1:
					learners = append(learners, id)
				}
			}
			if len(voters) < least {
				voters = append(voters, 7)
			}
			return voters, learners
		}
		conf := &raftpb.ConfState{}
		conf.Voters, conf.Learners = ids("has", 1)
		voters, learners := ids("wish", 1)
		leader := conf.Voters[rapid.IntRange(0, len(conf.Voters)-1).Draw(t, "leader")]
		least := min(len(conf.Voters), len(voters))
		for range 20 {
			if len(conf.GetVotersOutgoing()) > 0 {
				if nextChange(conf, leader, voters, learners, func(uint64) bool { return true }) != nil {
					t.Fatal("it leaves by itself")
				}
				var err error
				if conf, err = persistence.NextConf(conf, raftpb.EntryConfChangeV2, nil); err != nil {
					t.Fatal(err)
				}
			}
			ready := rapid.Bool().Draw(t, "ready")
			change := nextChange(conf, leader, voters, learners, func(uint64) bool { return ready })
			if change == nil {
				if ready {
					break
				}
				continue
			}
			next, err := persistence.NextConf(conf, raftpb.EntryConfChangeV2, change)
			if err != nil {
				t.Fatalf("%v to voters %v and learners %v: %v", conf, voters, learners, err)
			}
			if next.GetAutoLeave() || len(next.GetVoters()) < least || !slices.Contains(next.GetVoters(), leader) {
				t.Fatalf("%v becomes %v", conf, next)
			}
			conf = next
		}
		if change := nextChange(conf, leader, voters, learners, func(uint64) bool { return true }); change == nil {
			if !slices.Contains(voters, leader) { // it hands over, and the next one removes it
				voters = append(voters, leader)
				learners = slices.DeleteFunc(learners, func(id uint64) bool { return id == leader })
			}
			slices.Sort(voters)
			if !slices.Equal(conf.GetVoters(), voters) || len(conf.GetLearners()) != len(learners) {
				t.Fatalf("voters %v and learners %v are wished, and there are %v", voters, learners, conf)
			}
		}
	})
}
