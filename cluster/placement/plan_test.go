package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// fleet is a cluster whose table is that of a real machine, and whose groups do what is wished when they can.
type fleet struct {
	t      tester
	w      *world
	cfg    placement.Config
	now    int64
	nodes  map[uint64]placement.NodeView
	confs  map[uint64]*raftpb.ConfState
	zones  []string
	stuck  func(shard uint64) bool // may be nil
	id     int
	moves  int // replicas that were added in all
	shifts int // leaders that were changed
}

func newFleet(t tester, shards uint32, cfg placement.Config, zones ...string) *fleet {
	f := &fleet{t: t, w: newWorld(t, 1), cfg: cfg, now: 1_700_000_000_000_000, nodes: map[uint64]placement.NodeView{}, confs: map[uint64]*raftpb.ConfState{}, zones: zones, id: 1}
	f.w.lead(0)
	f.w.commitAll()
	c := birth(1, shards)
	c.GetBirth().First.Zone = f.zone(1)
	f.w.do(c)
	f.nodes[1] = placement.NodeView{Liveness: placement.Alive, Since: f.now - int64(time.Hour/time.Microsecond)}
	for s := range f.table().Groups() {
		f.confs[s.ID] = firstConf()
	}
	return f
}

func (f *fleet) zone(n int) string {
	if len(f.zones) == 0 {
		return ""
	}
	return f.zones[(n-1)%len(f.zones)]
}

func (f *fleet) table() *placement.Table { return f.w.replicas[0].machine.Table() }

func (f *fleet) do(c *metav1.Command) *metav1.Result {
	f.id++
	c.Id = commandID(f.id)
	f.w.now = f.now
	r, why := f.w.do(c)
	if why != "" {
		f.t.Fatalf("%v: %s", c, why)
	}
	return r
}

func (f *fleet) pass(d time.Duration) { f.now += d.Microseconds() }

func (f *fleet) set(node uint64, l placement.Liveness) {
	if f.nodes[node].Liveness != l {
		f.nodes[node] = placement.NodeView{Liveness: l, Since: f.now}
	}
}

// join adds a node, in place of another one if it is not 0.
func (f *fleet) join(replaces uint64) uint64 {
	n := 0
	for range f.table().Nodes() {
		n++
	}
	i := info(n+1, fmt.Sprintf("n%d", n+1))
	if replaces != 0 {
		i.Name = f.table().Node(replaces).Name
	}
	i.Zone = f.zone(n + 1)
	id := f.do(register(0, i, replaces)).Node
	f.nodes[id] = placement.NodeView{Liveness: placement.Alive, Since: f.now}
	return id
}

func (f *fleet) up(node uint64) bool {
	return f.nodes[node].Liveness != placement.Dead && f.table().Node(node).Status != metav1.Status_STATUS_REPLACED
}

func (f *fleet) quorum(voters []uint64) bool {
	n := 0
	for _, id := range voters {
		if f.up(placement.NodeOf(id)) {
			n++
		}
	}
	return n > len(voters)/2
}

func (f *fleet) view() placement.View {
	v := placement.View{Table: f.table(), Now: f.now, Nodes: f.nodes, Reports: map[uint64]placement.Report{}}
	for s := range f.table().Groups() {
		c := f.confs[s.ID]
		if !f.quorum(c.Voters) {
			continue
		}
		r := placement.Report{Conf: c, At: f.now, Progress: map[uint64]placement.Progress{}}
		for _, id := range c.Voters {
			if f.up(placement.NodeOf(id)) && (r.Leader == 0 || placement.NodeOf(id) == s.Preferred) {
				r.Leader = id
			}
			r.Progress[id] = placement.Progress{Active: f.up(placement.NodeOf(id))}
		}
		v.Reports[s.ID] = r
	}
	return v
}

// plan plans, checks what was decided, and applies it.
func (f *fleet) plan() []placement.Decision {
	f.t.Helper()
	view := f.view()
	ds := placement.Plan(view, f.cfg)
	if again := placement.Plan(view, f.cfg); fmt.Sprint(again) != fmt.Sprint(ds) {
		f.t.Fatalf("planned twice:\n%v\n%v", ds, again)
	}
	pending, begun := 0, 0
	for s := range f.table().Shards() {
		if _, ok := view.Reports[s.ID]; ok && !placement.Agrees(s, f.confs[s.ID]) {
			pending++
		}
	}
	members := 0
	for n := range f.table().Members() {
		if !n.Draining() {
			members++
		}
	}
	old := f.table()
	f.w.now = f.now
	for _, d := range ds {
		f.id++
		f.w.step(0, &placement.Command{Request: d.Command(commandID(f.id)), Done: func(c *placement.Command) {
			if err := placement.Refusal(c.Request, c.Result); err != nil {
				f.t.Fatalf("%s: %v", d.Why, err)
			}
		}})
	}
	f.w.commitAll()
	for _, d := range ds {
		if d.Set == nil {
			f.checkLeave(d)
			continue
		}
		before, after := old.Shard(d.Set.Shard), f.table().Shard(d.Set.Shard)
		f.check(before, after, members, d.Why)
		if after.ID != placement.MetaShard && !slices.Equal(before.Replicas, after.Replicas) && placement.Agrees(before, f.confs[before.ID]) {
			begun++
		}
	}
	if limit := f.cfg.MaxMoves; limit != 0 && begun > max(0, limit-pending) {
		f.t.Fatalf("%d moves begin while %d are under way, %d are allowed", begun, pending, limit)
	}
	return ds
}

// check is what must be true of every decision.
func (f *fleet) check(before, after *placement.Shard, members int, why string) {
	f.t.Helper()
	fail := func(what string) {
		f.t.Helper()
		f.t.Fatalf("%s: %s: %v, led by %d, becomes %v, led by %d", why, what, before.Replicas, before.Preferred, after.Replicas, after.Preferred)
	}
	if !strings.Contains(why, ": ") || strings.HasSuffix(why, ": ") || strings.Contains(why, "%!") {
		fail("it has no sentence")
	}
	if after.Voters()%2 == 0 {
		fail("an even number of voters")
	}
	if n := len(f.confs[after.ID].Voters); after.Voters() < n && members >= n {
		fail("it shrinks unasked")
	}
	for _, r := range after.Replicas {
		old, had := before.Replica(r.Node)
		if had && old.Serial == r.Serial {
			if r.Voter && !old.Voter && f.nodes[r.Node].Liveness == placement.Dead && time.Duration(f.now-f.nodes[r.Node].Since)*time.Microsecond > 5*time.Minute {
				fail("a dead learner is promoted")
			}
			continue
		}
		f.moves++
		undoesMove := slices.ContainsFunc(before.Replicas, func(r placement.Replica) bool {
			return f.nodes[r.Node].Liveness != placement.Alive && !slices.Contains(f.confs[after.ID].Voters, r.ID())
		})
		if f.nodes[r.Node].Liveness != placement.Alive || !f.table().Node(r.Node).Member() || f.table().Node(r.Node).Draining() && (after.ID != placement.MetaShard || r.Voter) {
			fail("a replica is given to a node that is not alive, or is drained")
		}
		for _, list := range [][]uint64{f.confs[after.ID].Voters, f.confs[after.ID].Learners} {
			if slices.ContainsFunc(list, func(id uint64) bool { return placement.NodeOf(id) == r.Node }) && !undoesMove {
				fail("a replica is given to a node that has one")
			}
		}
	}
	for _, r := range before.Replicas {
		if _, stays := after.Replica(r.Node); !stays && before.ID == placement.MetaShard && f.table().Node(r.Node).Member() {
			fail("a member is no replica of the meta group")
		}
	}
	if before.Preferred != after.Preferred {
		f.shifts++
		if after.Preferred != 0 && (f.nodes[after.Preferred].Liveness != placement.Alive || f.table().Node(after.Preferred).Draining()) {
			fail("a node that is not alive, or is drained, is to lead")
		}
	}
}

// reconcile lets the groups become what is wished, where those that are needed for it are up.
func (f *fleet) reconcile() {
	for s := range f.table().Groups() {
		c := f.confs[s.ID]
		if !f.quorum(c.Voters) || f.stuck != nil && f.stuck(s.ID) {
			continue
		}
		next := &raftpb.ConfState{}
		ready := true
		for _, r := range s.Replicas {
			if r.Voter {
				next.Voters = append(next.Voters, r.ID())
				ready = ready && (f.up(r.Node) || slices.Contains(c.Voters, r.ID()))
			} else {
				next.Learners = append(next.Learners, r.ID())
			}
		}
		if ready && f.quorum(next.Voters) {
			f.confs[s.ID] = next
		}
	}
}

// settle plans and reconciles until there is nothing to decide; it returns the number of rounds.
func (f *fleet) settle(rounds int) int {
	f.t.Helper()
	for i := range rounds {
		f.pass(4 * time.Second)
		ds := f.plan()
		f.reconcile()
		if len(ds) == 0 {
			return i
		}
	}
	f.t.Fatalf("no end after %d rounds: %s", rounds, placement.Plan(f.view(), f.cfg)[0].Why)
	return 0
}

// loads are the numbers of replicas and of preferred leaders of the live nodes.
func (f *fleet) loads() (replicas, leaders map[uint64]int) {
	replicas, leaders = map[uint64]int{}, map[uint64]int{}
	for n := range f.table().Members() {
		if f.nodes[n.ID].Liveness == placement.Alive && !n.Draining() {
			replicas[n.ID], leaders[n.ID] = 0, 0
		}
	}
	for s := range f.table().Shards() {
		for _, r := range s.Replicas {
			if _, ok := replicas[r.Node]; ok {
				replicas[r.Node]++
			}
		}
		if _, ok := leaders[s.Preferred]; ok {
			leaders[s.Preferred]++
		}
	}
	return replicas, leaders
}

func spreadOf(m map[uint64]int) int {
	least, most := 1<<30, 0
	for _, n := range m {
		least, most = min(least, n), max(most, n)
	}
	return most - least
}

// end checks a cluster that has settled.
func (f *fleet) end() {
	f.t.Helper()
	factor := f.table().Cluster.ReplicationFactor
	alive, members := 0, 0
	zones := map[string]bool{}
	name := func(n *placement.Node) string {
		if n.Zone == "" {
			return fmt.Sprint(n.ID)
		}
		return n.Zone
	}
	for n := range f.table().Members() {
		if n.Draining() {
			continue // end says itself what it may still hold
		}
		members++
		if f.nodes[n.ID].Liveness == placement.Alive {
			alive++
			zones[name(n)] = true
		}
	}
	ruled, learners := placement.Rule(factor, alive)
	whole := true
	for s := range f.table().Groups() {
		if !f.quorum(f.confs[s.ID].Voters) {
			whole = false // nobody can help it
			continue
		}
		if !placement.Agrees(s, f.confs[s.ID]) {
			f.t.Fatalf("%s is at %v, wished is %v", s.Name(), f.confs[s.ID], s.Replicas)
		}
		seen := map[string]bool{}
		dead := 0
		for _, r := range s.Replicas {
			n := f.table().Node(r.Node)
			if s.ID != placement.MetaShard || r.Voter {
				seen[name(n)] = true
			}
			if r.Voter && f.nodes[r.Node].Liveness != placement.Alive {
				dead++
			}
			if !n.Member() && members >= s.Voters() && alive >= s.Voters() {
				f.t.Fatalf("%s keeps a replica on node %d, which left: %v", s.Name(), r.Node, s.Replicas)
			}
		}
		if s.Voters() < ruled || dead > 0 && alive >= s.Voters() {
			f.t.Fatalf("%s has %v with %d live nodes", s.Name(), s.Replicas, alive)
		}
		if s.ID == placement.MetaShard {
			for n := range f.table().Members() {
				if _, ok := s.Replica(n.ID); !ok && f.nodes[n.ID].Liveness == placement.Alive {
					f.t.Fatalf("node %d has no replica of the meta group: %v", n.ID, s.Replicas)
				}
			}
			continue
		}
		if dead == 0 && len(seen) < min(s.Voters(), len(zones)) {
			f.t.Fatalf("%s: %v is in %d of %d zones", s.Name(), s.Replicas, len(seen), len(zones))
		}
		if s.Voters() == 1 && len(s.Replicas)-1 < learners {
			f.t.Fatalf("%s has no learner: %v", s.Name(), s.Replicas)
		}
		whole = whole && dead == 0
	}
	replicas, leaders := f.loads()
	if whole && len(f.zones) == 0 && spreadOf(replicas) > 1 {
		f.t.Fatalf("replicas are not balanced: %v", replicas)
	}
	if whole && len(f.zones) == 0 && alive >= 3 && factor >= 3 && spreadOf(leaders) > 1 {
		f.t.Fatalf("leaders are not balanced: %v", leaders)
	}
	f.noBetterLeaders(leaders)
}

// noBetterLeaders: no chain of live nodes, of which each can give a shard to the next, leads from one to another that leads
// at least two fewer.
func (f *fleet) noBetterLeaders(leaders map[uint64]int) {
	f.t.Helper()
	reach := map[uint64]map[uint64]bool{}
	for n := range leaders {
		reach[n] = map[uint64]bool{n: true}
	}
	for changed := true; changed; {
		changed = false
		for s := range f.table().Shards() {
			if _, ok := leaders[s.Preferred]; !ok {
				continue
			}
			for _, r := range s.Replicas {
				if _, ok := leaders[r.Node]; !ok || !r.Voter {
					continue
				}
				for to := range reach[r.Node] {
					if !reach[s.Preferred][to] {
						reach[s.Preferred][to], changed = true, true
					}
				}
			}
		}
	}
	for a := range leaders {
		for b := range reach[a] {
			if leaders[a] >= leaders[b]+2 {
				f.t.Fatalf("node %d leads %d and could pass some to node %d, which leads %d", a, leaders[a], b, leaders[b])
			}
		}
	}
}

// TestPlanGrows: one node, two, three, four, step by step, with the fewest moves.
func TestPlanGrows(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	if n := f.settle(5); n != 0 {
		t.Errorf("%d rounds for one node", n)
	}
	f.join(0)
	f.settle(5)
	f.end()
	if f.moves != 65 || f.shifts != 0 {
		t.Errorf("the second node took %d replicas, %d leaders changed", f.moves, f.shifts)
	}
	if s := f.table().Shard(7); s.Voters() != 1 || len(s.Replicas) != 2 {
		t.Errorf("two nodes: %v", s.Replicas)
	}
	f.moves = 0
	f.join(0)
	f.settle(5)
	f.end()
	if f.moves != 65 || f.shifts != 42 {
		t.Errorf("the third node took %d replicas, %d leaders changed", f.moves, f.shifts)
	}
	if s := f.table().Shard(placement.MetaShard); s.Voters() != 3 {
		t.Errorf("the meta group has %v", s.Replicas)
	}
	f.moves, f.shifts = 0, 0
	f.join(0)
	f.settle(5)
	f.end()
	if f.moves != 48+1 || f.shifts > 30 {
		t.Errorf("the fourth node took %d replicas, %d leaders changed", f.moves, f.shifts)
	}
}

// TestPlanPatience: what passes by itself changes nothing, and what does not, only after its time.
func TestPlanPatience(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	for range 3 {
		f.join(0)
	}
	f.settle(8)
	f.pass(time.Minute)
	quiet := func(what string) {
		t.Helper()
		if ds := f.plan(); len(ds) > 0 {
			t.Fatalf("%s: %s", what, ds[0].Why)
		}
	}
	for i := range 20 {
		f.set(2, []placement.Liveness{placement.Suspect, placement.Alive, placement.Dead}[i%3])
		quiet("a node flaps")
		f.pass(2 * time.Second)
		quiet("a node flaps")
	}
	f.set(2, placement.Alive)
	f.pass(time.Minute)
	f.set(2, placement.Dead)
	f.pass(14 * time.Second)
	quiet("dead for 14 s")
	f.pass(2 * time.Second)
	ds := f.plan()
	if len(ds) == 0 || f.moves != 0 && !strings.Contains(ds[0].Why, "n2 (node 2), has been down for 16s") {
		t.Fatalf("dead for 16 s: %v", ds)
	}
	for _, d := range ds {
		if s := f.table().Shard(d.Set.Shard); s.Preferred == 2 {
			t.Fatalf("%s: it still leads", d.Why)
		}
	}
	f.moves = 0
	f.settle(4)
	f.pass(4 * time.Minute)
	quiet("dead for 4 minutes")
	if f.moves != 0 {
		t.Fatalf("%d replicas moved", f.moves)
	}
	f.pass(time.Minute)
	held, _ := f.loads()
	f.settle(5)
	f.end()
	if now, _ := f.loads(); f.moves != 48 || now[2] != 0 {
		t.Errorf("%d replicas of the dead node moved; before %v, now %v", f.moves, held, now)
	}
	f.set(2, placement.Alive)
	f.settle(8)
	f.end()
	// with three nodes there is nowhere to go, and the sets do not become smaller
	f = newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	f.join(0)
	f.join(0)
	f.settle(8)
	f.set(2, placement.Dead)
	f.pass(time.Hour)
	f.settle(3)
	f.end()
	for s := range f.table().Groups() {
		if _, there := s.Replica(2); s.Voters() != 3 || !there {
			t.Fatalf("%s has %v when one of three is dead", s.Name(), s.Replicas)
		}
	}
}

// TestPlanReplaced: a node that comes back with an empty folder takes its own place at once.
func TestPlanReplaced(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000})
	f.join(0)
	f.join(0)
	f.settle(8)
	view := f.view()
	if n := view.Replaces("n3"); n != 0 {
		t.Fatalf("a live node may be replaced: %d", n)
	}
	f.set(3, placement.Dead)
	view = f.view()
	if n := view.Replaces("n3"); n != 3 {
		t.Fatalf("a dead node may not be replaced: %d", n)
	}
	f.join(3)
	f.moves = 0
	if n := f.settle(4); n > 2 || f.moves != 65 {
		t.Errorf("%d rounds, %d moves", n, f.moves)
	}
	f.end()
	f.do(remove(0, 2))
	f.settle(4)
	if s := f.table().Shard(1); s.Voters() != 1 || len(s.Replicas) != 2 {
		t.Errorf("one of three was removed: %v", s.Replicas)
	}
}

// TestPlanRebuilds: a replica in quarantine is replaced by another one on its node, under a fresh serial and once; that of a
// node that leads the shard is not, for it would be led by what is wrong.
func TestPlanRebuilds(t *testing.T) {
	f := newFleet(t, 4, placement.Config{})
	f.join(0)
	f.join(0)
	f.pass(time.Minute)
	f.settle(50)
	shard := f.table().Shard(1)
	view := f.view()
	leader := placement.NodeOf(view.Reports[1].Leader)
	var bad placement.Replica
	for _, r := range shard.Replicas {
		if r.Node != leader {
			bad = r
		}
	}
	own, _ := shard.Replica(leader)
	view.Quarantined = map[uint64][]uint64{1: {bad.ID(), own.ID()}}
	ds := placement.Plan(view, f.cfg)
	if len(ds) != 1 || ds[0].Set.Shard != 1 || !strings.Contains(ds[0].Why, "quarantine") {
		t.Fatalf("planned %v", ds)
	}
	for _, r := range ds[0].Set.Replicas {
		old, _ := shard.Replica(r.Node)
		if want := r.Node == bad.Node; (r.Serial != old.Serial) != want || want && r.Serial < shard.NextSerial {
			t.Errorf("node %d gets the serial %d behind %d", r.Node, r.Serial, old.Serial)
		}
	}
	f.do(ds[0].Command(nil))
	view = f.view()
	view.Quarantined = map[uint64][]uint64{1: {bad.ID()}}
	if ds := placement.Plan(view, f.cfg); len(ds) != 0 {
		t.Errorf("planned again: %v", ds)
	}
	f.settle(50)
	if !placement.Agrees(f.table().Shard(1), f.confs[1]) {
		t.Errorf("not rebuilt: wished %v, there is %v", f.table().Shard(1).Replicas, f.confs[1])
	}
}

// TestPlanZones: replicas are in different zones, also when zones come later.
func TestPlanZones(t *testing.T) {
	f := newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000}, "a", "a", "a", "b", "b", "c")
	for range 5 {
		f.join(0)
		f.settle(10)
		f.end()
	}
	if _, leaders := f.loads(); spreadOf(leaders) > 1 {
		t.Errorf("leaders: %v", leaders)
	}
	// where the zones are there from the beginning, nothing is moved twice
	f = newFleet(t, 64, placement.Config{MaxMoves: 1000, MaxTransfers: 1000}, "a", "b", "c")
	for range 5 {
		f.join(0)
	}
	f.settle(3)
	f.end()
	if want := 2*64 + 32 + 5; f.moves != want { // half of what the first node had goes to the other one of its zone
		t.Errorf("%d moves, %d are needed", f.moves, want)
	}
}

// TestPlanRandom: nodes join, fall, come back, are removed and replaced, groups are slow, and moves are bounded; what is
// decided is legal at every step, and when all is quiet the cluster is as it should be and stays so.
func TestPlanRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := placement.Config{MaxMoves: rapid.SampledFrom([]int{1, 4, 1000}).Draw(t, "moves"), MaxTransfers: rapid.SampledFrom([]int{2, 1000}).Draw(t, "transfers")}
		most := 4 // few moves at a time and many shards would take long
		if cfg.MaxMoves == 1000 && cfg.MaxTransfers == 1000 {
			most = 8
		}
		shards := uint32(1) << rapid.IntRange(0, most).Draw(t, "shards")
		var zones []string
		if rapid.Bool().Draw(t, "zoned") {
			zones = rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d", ""}), 2, 6).Draw(t, "zones")
		}
		f := newFleet(t, shards, cfg, zones...)
		slow := rapid.IntRange(1, 5).Draw(t, "slow")
		round := uint64(0)
		f.stuck = func(shard uint64) bool { return (shard+round)%uint64(slow) != 0 }
		for range rapid.IntRange(0, 12).Draw(t, "nodes") {
			f.join(0)
		}
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			round++
			var ids []uint64
			for n := range f.table().Members() {
				ids = append(ids, n.ID)
			}
			node := rapid.SampledFrom(ids).Draw(t, "node")
			switch rapid.IntRange(0, 9).Draw(t, "act") {
			case 0, 1:
				if len(ids) < 30 {
					f.join(0)
				}
			case 2, 3:
				f.set(node, rapid.SampledFrom([]placement.Liveness{placement.Suspect, placement.Alive, placement.Dead}).Draw(t, "liveness"))
			case 4:
				if f.nodes[node].Liveness == placement.Dead {
					f.join(node)
				}
			case 5:
				if len(ids) > 1 && rapid.Bool().Draw(t, "really") {
					f.do(remove(0, node))
				}
			case 6:
				f.pass(6 * time.Minute)
			case 7:
				f.tryDrain(node, rapid.Bool().Draw(t, "force"), rapid.IntRange(0, 4).Draw(t, "cancel") == 0)
			default:
				f.pass(5 * time.Second)
				f.plan()
				f.reconcile()
			}
		}
		for n := range f.table().Members() {
			if f.nodes[n.ID].Liveness == placement.Suspect {
				f.set(n.ID, placement.Alive)
			}
		}
		f.stuck = nil
		f.reconcile()
		f.pass(10 * time.Minute)
		limit := 8
		if cfg.MaxMoves < 1000 || cfg.MaxTransfers < 1000 {
			limit = 3000
		}
		f.settle(limit)
		f.end()
	})
}
