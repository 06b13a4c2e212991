package placement_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

func committed(es ...*raftpb.Entry) *actors.Committed {
	in := &actors.Committed{Entries: es, Confs: map[uint64]*raftpb.ConfState{}}
	for _, e := range es {
		if e.GetType() == raftpb.EntryConfChangeV2 {
			in.Confs[e.GetIndex()] = &raftpb.ConfState{Voters: []uint64{e.GetIndex(), 1}}
		}
	}
	return in
}

// testing.T and rapid.T.
type tester interface {
	Helper()
	Fatalf(string, ...any)
	Fatal(...any)
}

// world is a meta group of some replicas over one log, whose end is not committed yet. It refuses proposals as the host of
// Raft groups does.
type world struct {
	t         tester
	replicas  []*replica
	log       []*raftpb.Entry
	committed uint64
	term      uint64
	round     uint64
	leader    int // -1: none
	now       int64
	digests   map[uint64]uint64 // by index
}

type replica struct {
	machine *placement.Machine
}

func newWorld(t tester, n int) *world {
	w := &world{t: t, leader: -1, term: 2, now: 1_600_000_000_000_000, digests: map[uint64]uint64{}}
	for range n {
		w.replicas = append(w.replicas, &replica{machine: placement.NewMachine(placement.NewState(firstConf()))})
	}
	return w
}

func (w *world) append(e *raftpb.Entry) {
	w.log = append(w.log, e)
	w.committed = uint64(len(w.log))
}

func (w *world) add(data []byte, typ raftpb.EntryType) {
	w.log = append(w.log, &raftpb.Entry{Term: new(w.term), Index: new(uint64(len(w.log)) + 1), Type: typ.Enum(), Data: data})
}

// step lets a replica take an input and does what it wants done.
func (w *world) step(i int, input any) {
	w.t.Helper()
	var fx placement.Effects
	m := w.replicas[i].machine
	before := m.Table()
	if err := m.Step(w.now, input, &fx); err != nil {
		w.t.Fatal(err)
	}
	if (m.Table() != before) != fx.Changed {
		w.t.Fatalf("changed is %v, and the table was version %d and is %d", fx.Changed, before.Version, m.Table().Version)
	}
	for _, c := range fx.Commands {
		c.Done(c)
	}
	for _, p := range fx.Proposals {
		w.propose(i, p)
	}
}

func (w *world) propose(i int, p actors.Proposal) {
	if i != w.leader || p.Term != w.term || p.Round != w.round {
		return
	}
	if p.Index == uint64(len(w.log))+1 {
		if p.Conf != nil {
			w.add(p.Conf, raftpb.EntryConfChangeV2)
		} else {
			w.add(p.Data, raftpb.EntryNormal)
		}
		return
	}
	w.round++
	w.add(nil, raftpb.EntryNormal)
	w.step(i, actors.Lost{})
	w.step(i, actors.Lead{Term: w.term, Round: w.round})
}

// fall ends the leadership; what is not committed is lost but for keep entries of it.
func (w *world) fall(keep int) {
	if w.leader >= 0 {
		l := w.leader
		w.leader = -1
		w.step(l, actors.Lost{})
	}
	w.log = w.log[:min(len(w.log), int(w.committed)+keep)]
}

func (w *world) lead(i int) {
	w.term++
	w.round, w.leader = 1, i
	w.step(i, actors.Lead{Term: w.term, Round: w.round})
	w.add(nil, raftpb.EntryNormal)
}

// apply lets a replica apply up to n more committed entries.
func (w *world) apply(i, n int) {
	w.t.Helper()
	s := w.replicas[i].machine.State()
	at, _ := s.Applied()
	to := min(at+uint64(n), w.committed)
	if to == at {
		return
	}
	w.step(i, committed(w.log[at:to]...))
	index, _ := s.Applied()
	d, err := s.Digest()
	if err != nil {
		w.t.Fatal(err)
	}
	if index != to {
		w.t.Fatalf("applied %d of %d", index, to)
	}
	if other, ok := w.digests[index]; ok && d != other {
		w.t.Fatalf("replicas differ at index %d", index)
	}
	w.digests[index] = d
}

func (w *world) catchUp() {
	for i := range w.replicas {
		w.apply(i, len(w.log))
	}
}

// commitAll commits and applies until nothing more happens.
func (w *world) commitAll() {
	for {
		n := len(w.log)
		w.committed = uint64(n)
		w.catchUp()
		if len(w.log) == n {
			return
		}
	}
}

// do runs a command through the leader and returns what became of it, and the reason of a refusal.
func (w *world) do(c *metav1.Command) (*metav1.Result, string) {
	w.t.Helper()
	var done *placement.Command
	w.step(w.leader, &placement.Command{Request: c, Done: func(c *placement.Command) { done = c }})
	w.commitAll()
	if done == nil || done.Err != nil {
		w.t.Fatalf("no result: %+v", done)
	}
	if err := placement.Refusal(c, done.Result); err != nil {
		return done.Result, err.Error()
	}
	return done.Result, ""
}

func v(node, serial uint64) placement.Replica {
	return placement.Replica{Node: node, Serial: serial, Voter: true}
}
func l(node, serial uint64) placement.Replica { return placement.Replica{Node: node, Serial: serial} }

// TestCommands: what each command does, and what it is refused for.
func TestCommands(t *testing.T) {
	w := newWorld(t, 2)
	w.lead(0)
	w.commitAll()
	other := birth(100, 4)
	other.GetBirth().ClusterId = 78
	badBirth := birth(101, 3)
	arm := info(5, "e")
	arm.Goarch = "arm64"
	nameless := info(6, "")
	moved := info(2, "b2")
	moved.PeerAddress = "elsewhere:1"
	for i, test := range []struct {
		c           *metav1.Command
		node, value uint64
		why         string
	}{
		{register(0, info(2, "b"), 0), 0, 0, "not bootstrapped yet"},
		{badBirth, 0, 0, "out-of-range value"},
		{birth(0, 4), 1, 0, ""},
		{birth(0, 4), 1, 0, ""}, // of the same cluster
		{other, 0, 0, "another cluster"},
		{register(0, info(2, "b"), 0), 2, 0, ""},
		{register(0, info(2, "b"), 0), 2, 0, ""}, // the same folder
		{register(0, info(3, "b"), 0), 2, 0, `the name "b" belongs to node 2`},
		{register(0, info(3, "a"), 2), 1, 0, `the name "a" belongs to node 1`},
		{register(0, arm, 0), 0, 0, "built for arm64"},
		{register(0, nameless, 0), 0, 0, "out-of-range value"},
		{register(0, info(3, "c"), 0), 3, 0, ""},
		{boot(0, 2, 1, 5, info(2, "b")), 2, 1, ""},
		{boot(0, 2, 1, 5, info(2, "b")), 2, 1, ""}, // once more
		{boot(0, 2, 1, 6, info(2, "b")), 2, 1,
			"node 2 previously started with epoch 1, but this data directory is at epoch 1: it is a copy"},
		{boot(0, 2, 3, 7, info(2, "b")), 2, 3, ""},
		{boot(0, 2, 2, 8, info(2, "b")), 2, 3,
			"node 2 previously started with epoch 3, but this data directory is at epoch 2"},
		{boot(0, 2, 4, 8, info(9, "b")), 2, 0, "not the one that node 2 registered with"},
		{boot(0, 9, 4, 8, info(9, "b")), 9, 0, "node 9 is unknown"},
		{boot(0, 2, 4, 8, info(2, "a")), 1, 0, `the name "a" belongs to node 1`},
		{boot(0, 2, 4, 8, moved), 2, 4, ""},
		{setReplicas(0, 9, 1, 0, v(1, 0)), 0, 0, "shard 9 does not exist"},
		{setReplicas(0, 2, 2, 0, v(1, 0)), 0, 1, "shard 2 were changed concurrently: the current version is 1"},
		{setReplicas(0, 2, 1, 0, v(7, 1)), 7, 1, "node 7 is unknown"},
		{setReplicas(0, 2, 1, 0, l(1, 0)), 0, 1, "invalid desired placement"}, // no voter
		{setReplicas(0, 2, 1, 2, v(1, 0), l(2, 1)), 2, 1, "invalid desired placement"},
		// the leader is a learner
		{setReplicas(0, 2, 1, 0, v(1, 0), v(2, 0)), 2, 1, "invalid desired placement"},          // an old serial
		{setReplicas(0, 2, 1, 0, v(1, 0), v(2, 1), v(2, 2)), 2, 1, "invalid desired placement"}, // twice on a node
		{setReplicas(0, 2, 1, 0, v(1, 0), v(2, 100)), 2, 1, "invalid desired placement"},        // a serial far off
		{setReplicas(0, 2, 1, 2, v(1, 0), v(2, 1), v(3, 2)), 0, 2, ""},
		{setReplicas(0, 2, 2, 0, v(2, 1), v(3, 2)), 0, 3, ""},
		{setReplicas(0, 2, 3, 0, v(1, 0), v(2, 1), v(3, 2)), 1, 3, "invalid desired placement"},
		// a replica that was given up
		{setReplicas(0, 2, 3, 0, v(1, 3), v(2, 1), v(3, 2)), 0, 4, ""},
		{setReplicas(0, placement.MetaShard, 1, 0, v(1, 0), l(2, 1)), 0, 2, ""},
		{remove(0, 9), 9, 0, "node 9 is unknown"},
		{remove(0, 3), 3, 0, ""},
		{remove(0, 3), 3, 0, ""},
		{boot(0, 3, 1, 8, info(3, "c")), 3, 0, "node 3 left the cluster"},
		{register(0, info(3, "c"), 0), 3, 0, "node 3 left the cluster"},
		{setReplicas(0, 2, 4, 0, v(1, 3), v(2, 1), l(3, 2)), 0, 5, ""}, // may stay
		{setReplicas(0, 1, 1, 0, v(1, 0), v(3, 1)), 3, 1, "node 3 left the cluster"},
		{register(0, info(4, "b2"), 2), 4, 0, ""}, // in place of node 2
		{boot(0, 2, 9, 9, moved), 2, 4, "node 2 was replaced by node 4"},
		{remove(0, 4), 4, 0, ""},
		{remove(0, 1), 1, 0, "last member"},
		{&metav1.Command{}, 0, 0, "out-of-range value"},
	} {
		test.c.Id = commandID(1000 + i)
		r, why := w.do(test.c)
		if !strings.Contains(why, test.why) || test.why == "" && why != "" {
			t.Fatalf("%d: %v: %q, want %q", i, test.c, why, test.why)
		}
		if r.Node != test.node || r.Value != test.value {
			t.Fatalf("%d: %v: node %d, value %d; want %d, %d", i, test.c, r.Node, r.Value, test.node, test.value)
		}
	}
	if n := w.replicas[1].machine.Table().Node(2); n.Peer != "elsewhere:1" || n.Name != "b2" || n.Epoch != 4 {
		t.Errorf("node 2 is %+v", n)
	}
	if w.replicas[0].machine.Table().Shard(placement.MetaShard).Version != 2 {
		t.Error("the meta group's own wish is not there")
	}
	// one id, two commands
	w.do(remove(5000, 4))
	if _, why := w.do(birth(5000, 4)); !strings.Contains(why, "used for a different command") {
		t.Errorf("an id was used twice: %q", why)
	}
}

// TestRanges: the parts of the hash ring are those of cluster/routing.
func TestRanges(t *testing.T) {
	for _, n := range []uint32{1, 2, 64, 65536} {
		w := newWorld(t, 1)
		w.lead(0)
		w.commitAll()
		w.do(birth(1, n))
		table := w.replicas[0].machine.Table()
		if table.Len() != int(n) {
			t.Fatalf("%d shards instead of %d", table.Len(), n)
		}
		for s := range table.Shards() {
			shift := 64 - bits.TrailingZeros32(n) // as routing.NewTable has it
			if s.FirstHash>>shift+1 != s.ID || s.ID > 1 && (s.FirstHash-1)>>shift+1 != s.ID-1 {
				t.Fatalf("shard %d of %d begins at %x", s.ID, n, s.FirstHash)
			}
		}
	}
}

// TestRefusedAtTheDoor: what must not get into the journal, and who must not put it there.
func TestRefusedAtTheDoor(t *testing.T) {
	w := newWorld(t, 1)
	try := func(c *metav1.Command) error {
		var err error
		w.step(0, &placement.Command{Request: c, Done: func(c *placement.Command) { err = c.Err }})
		return err
	}
	if err := try(remove(1, 1)); !errors.Is(err, placement.ErrNotLeading) {
		t.Errorf("a follower: %v", err)
	}
	w.lead(0)
	if err := try(remove(1, 1)); !errors.Is(err, placement.ErrNotLeading) {
		t.Errorf("a leader that has not applied its first entry: %v", err)
	}
	w.commitAll()
	later := remove(1, 1)
	later.ProtoReflect().SetUnknown([]byte{0x98, 6, 1})
	big := register(2, info(2, strings.Repeat("x", 70<<10)), 0)
	for _, c := range []*metav1.Command{later, big, {Id: []byte("short")}} {
		if err := try(c); !errors.Is(err, placement.ErrInvalid) {
			t.Errorf("%.40v…: %v", c, err)
		}
	}
	for i := range 16<<10 + 1 {
		if err := try(remove(i, 1)); err != nil {
			t.Fatal(i, err)
		}
	}
	if err := try(remove(1, 1)); !errors.Is(err, placement.ErrOverloaded) {
		t.Errorf("one too many: %v", err)
	}
	entries := len(w.log)
	w.commitAll()
	if n := len(w.log) - entries; n > 16 || !w.replicas[0].machine.Quiet() {
		t.Errorf("%d entries for the commands that waited", n)
	}
}

// TestElsewhere: an entry in any place that it was not made for is a no-op, and its leader is not told that it was done.
func TestElsewhere(t *testing.T) {
	for _, e := range []*placement.Entry{{Term: 2, Index: 2}, {Term: 3, Index: 3}} {
		e.Commands = []*metav1.Command{birth(1, 4)}
		w := newWorld(t, 1)
		w.lead(0)
		w.commitAll()
		w.append(&raftpb.Entry{Term: new(uint64(3)), Index: new(uint64(2)), Data: encodeEntry(t, e)})
		w.catchUp()
		if w.replicas[0].machine.Table().Version != 0 {
			t.Errorf("an entry for term %d index %d had an effect at term 3 index 2", e.Term, e.Index)
		}
	}
}

// TestMisfit: a leader whose proposal became something else in the log begins anew; a change of the configuration that Raft
// did not allow is nothing.
func TestMisfit(t *testing.T) {
	w := newWorld(t, 1)
	w.lead(0)
	w.commitAll()
	w.do(birth(1, 4))
	w.step(0, actors.Reconfigure{Change: []byte{8, 2}, For: &raftpb.ConfState{Voters: []uint64{9}}})
	if len(w.log) != 2 {
		t.Fatal("a change for another configuration was proposed")
	}
	w.step(0, actors.Reconfigure{Change: []byte{8, 2}, For: firstConf()})
	w.step(0, actors.Reconfigure{Change: []byte{8, 2}})
	if len(w.log) != 3 {
		t.Fatalf("%d entries, one change was to be proposed", len(w.log))
	}
	var done *placement.Command
	w.step(0, &placement.Command{Request: register(2, info(2, "b"), 0), Done: func(c *placement.Command) { done = c }})
	w.log[2].Type, w.log[2].Data = raftpb.EntryNormal.Enum(), nil
	w.committed = 3
	w.catchUp()
	if done != nil || !w.replicas[0].machine.Leading() {
		t.Fatalf("a change that Raft did not allow: %+v", done)
	}
	w.log[3].Data = encodeEntry(t, &placement.Entry{Term: w.term, Index: 4})
	w.committed = 4
	w.catchUp()
	if done == nil || !errors.Is(done.Err, placement.ErrUnknown) {
		t.Fatalf("the command came to %+v", done)
	}
	w.commitAll()
	if !w.replicas[0].machine.Leading() {
		t.Fatal("it does not lead again")
	}
	w.do(register(2, info(2, "b"), 0))
	if w.replicas[0].machine.Table().Member(2) == nil {
		t.Fatal("no node 2")
	}
	w.step(0, actors.Reconfigure{Change: []byte{8, 2}})
	w.commitAll()
	if index, _ := w.replicas[0].machine.State().Applied(); w.replicas[0].machine.State().Conf().Voters[0] != index || !w.replicas[0].machine.Leading() {
		t.Fatalf("the configuration is %v behind entry %d", w.replicas[0].machine.State().Conf(), index)
	}
	var fx placement.Effects
	err := w.replicas[0].machine.Step(0, &actors.Committed{Entries: []*raftpb.Entry{{Term: &w.term, Index: new(uint64(len(w.log) + 1)), Type: raftpb.EntryConfChangeV2.Enum()}}}, &fx)
	if err == nil || !strings.Contains(err.Error(), "resulting configuration is missing") {
		t.Errorf("a change without a configuration: %v", err)
	}
}

// TestForgetsOldResults: what is remembered of commands is bounded.
func TestForgetsOldResults(t *testing.T) {
	w := newWorld(t, 1)
	w.lead(0)
	w.commitAll()
	w.do(birth(1, 1))
	version := uint64(1)
	for i := range 1500 {
		if _, why := w.do(setReplicas(10+i, 1, version, 0, v(1, 0))); why != "" {
			t.Fatal(why)
		}
		version++
	}
	if n := len(encodeState(t, w.replicas[0].machine.State())); n > 60<<10 {
		t.Errorf("the state has %d bytes", n)
	}
	if r, why := w.do(setReplicas(10+1499-1000, 1, version-1001, 0, v(1, 0))); why != "" || r.Value != version-1000 {
		t.Errorf("one of the last thousand is not remembered: %v %s", r, why)
	}
	if _, why := w.do(setReplicas(10, 1, 1, 0, v(1, 0))); !strings.Contains(why, "changed concurrently") {
		t.Errorf("an old one: %q", why)
	}
}

// TestRandomGroup: commands, repetitions, elections, lost ends of the log, restarts from encoded states and joins from the
// state of another replica, in any order. Replicas agree at each index; each command that was answered had one effect, and
// one that was not has it when it is repeated. -rapid.seed repeats a run.
func TestRandomGroup(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, 3)
		asked := map[string]*metav1.Command{}
		answers := map[string]*metav1.Result{}
		var repeat []*metav1.Command
		next := 0
		issue := func(c *metav1.Command) {
			if w.leader < 0 {
				return
			}
			asked[string(c.Id)] = c
			w.step(w.leader, &placement.Command{Request: c, Done: func(c *placement.Command) {
				if c.Err != nil {
					repeat = append(repeat, c.Request)
					return
				}
				if before := answers[string(c.Request.Id)]; before != nil && before.Outcome != metav1.Outcome_OUTCOME_NOT_BORN && !proto.Equal(before, c.Result) {
					t.Fatalf("%v: first %v, then %v", c.Request, before, c.Result)
				}
				answers[string(c.Request.Id)] = c.Result
			}})
		}
		born := false
		draw := func() *metav1.Command {
			next++
			table := w.replicas[max(w.leader, 0)].machine.Table()
			node := uint64(rapid.IntRange(1, 6).Draw(t, "node"))
			if !born {
				born = true
				return birth(next, 2)
			}
			switch rapid.IntRange(0, 6).Draw(t, "command") {
			case 0:
				return register(next, info(int(node), fmt.Sprintf("n%d", rapid.IntRange(2, 4).Draw(t, "name"))), uint64(rapid.IntRange(0, 3).Draw(t, "replaces")))
			case 1:
				n := table.Node(node)
				if n == nil {
					return remove(next, node)
				}
				store := info(1, n.Name)
				store.StoreId = n.Store[:]
				return boot(next, node, uint64(rapid.IntRange(1, 5).Draw(t, "epoch")), uint64(rapid.IntRange(1, 2).Draw(t, "nonce")), store)
			case 2:
				return remove(next, node)
			case 3:
				if s := table.Parting(); s != nil {
					return endSplit(next, s.Gives, uint64(next))
				}
				return splitShard(next, 1)
			default:
				sh := table.Shard(uint64(rapid.IntRange(1, 2).Draw(t, "shard")))
				if sh == nil {
					return birth(next, 2)
				}
				rs, serial := []placement.Replica{}, sh.NextSerial
				for n := range table.Nodes() {
					r, had := sh.Replica(n.ID)
					switch rapid.IntRange(0, 2).Draw(t, "keep") {
					case 0:
						if had {
							rs = append(rs, r)
						}
					case 1:
						rs = append(rs, v(n.ID, serial))
						serial++
					}
				}
				return setReplicas(next, sh.ID, sh.Version, 0, rs...)
			}
		}
		for range rapid.IntRange(20, 150).Draw(t, "steps") {
			w.now += 1000
			i := rapid.IntRange(0, 2).Draw(t, "replica")
			switch rapid.IntRange(0, 9).Draw(t, "act") {
			case 0:
				w.fall(rapid.IntRange(0, 2).Draw(t, "keep"))
				if i == 0 {
					w.now -= 1_000_000 // clocks differ
				}
				w.lead(i)
			case 1:
				w.fall(0)
			case 2:
				if i == w.leader {
					w.fall(1)
				}
				s, err := placement.Decode(encodeState(t, w.replicas[i].machine.State()))
				if err != nil {
					t.Fatal(err)
				}
				w.replicas[i].machine = placement.NewMachine(s)
			case 3:
				j := (i + 1) % 3
				from, to := w.replicas[i].machine.State(), w.replicas[j].machine.State()
				a, _ := from.Applied()
				b, _ := to.Applied()
				if a > b && j != w.leader {
					s, err := placement.Decode(encodeState(t, from))
					if err != nil {
						t.Fatal(err)
					}
					w.replicas[j].machine = placement.NewMachine(s)
				}
			case 4:
				if len(repeat) > 0 && w.leader >= 0 {
					c := repeat[0]
					repeat = repeat[1:]
					issue(proto.Clone(c).(*metav1.Command))
				}
			case 5:
				if ids := len(asked); ids > 0 {
					if c := asked[string(commandID(rapid.IntRange(1, next).Draw(t, "again")))]; c != nil {
						issue(proto.Clone(c).(*metav1.Command))
					}
				}
			case 6:
				w.committed += uint64(min(rapid.IntRange(0, 3).Draw(t, "commit"), len(w.log)-int(w.committed)))
				w.apply(i, 2)
			case 7:
				w.commitAll()
			default:
				issue(draw())
			}
		}
		w.fall(0)
		w.lead(0)
		w.commitAll()
		for len(repeat) > 0 {
			c := repeat[0]
			repeat = repeat[1:]
			issue(c)
			w.commitAll()
		}
		checkEffects(t, w, asked, answers)
	})
}

// checkEffects compares the tables of all replicas with what was answered.
func checkEffects(t *rapid.T, w *world, asked map[string]*metav1.Command, answers map[string]*metav1.Result) {
	first := encodeState(t, w.replicas[0].machine.State())
	for _, r := range w.replicas[1:] {
		if !bytes.Equal(encodeState(t, r.machine.State()), first) {
			t.Fatal("the replicas differ in the end")
		}
	}
	table := w.replicas[0].machine.Table()
	sets, registered := map[uint64]uint64{}, map[uint64][]byte{}
	for id, c := range asked {
		r := answers[id]
		if r == nil {
			t.Fatalf("no answer to %v", c)
		}
		if r.Outcome != metav1.Outcome_OUTCOME_DONE {
			continue
		}
		switch what := c.What.(type) {
		case *metav1.Command_SetReplicas:
			sets[what.SetReplicas.Shard]++
		case *metav1.Command_RegisterNode:
			store := what.RegisterNode.Node.StoreId
			if before := registered[r.Node]; before != nil && !bytes.Equal(before, store) {
				t.Fatalf("node %d was given to two folders", r.Node)
			}
			registered[r.Node] = store
		case *metav1.Command_RemoveNode:
			if table.Member(what.RemoveNode.Node) != nil {
				t.Fatalf("node %d was removed and is a member", what.RemoveNode.Node)
			}
		case *metav1.Command_Boot:
			if n := table.Node(what.Boot.Node); n.Epoch < what.Boot.Epoch {
				t.Fatalf("node %d started with epoch %d, and %d is registered", n.ID, what.Boot.Epoch, n.Epoch)
			}
		}
	}
	for s := range table.Shards() {
		if s.Version != 1+sets[s.ID] {
			t.Fatalf("shard %d: version %d after %d changes", s.ID, s.Version, sets[s.ID])
		}
	}
	names := map[string]bool{}
	for n := range table.Members() {
		if names[n.Name] {
			t.Fatalf("two members are called %s", n.Name)
		}
		names[n.Name] = true
	}
	var stores []placement.StoreID
	for n := range table.Nodes() {
		if slices.Contains(stores, n.Store) {
			t.Fatal("a folder has two nodes")
		}
		stores = append(stores, n.Store)
	}
}
