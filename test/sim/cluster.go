package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Identity of the cluster of a world.
const (
	clusterID   = 0x5eed
	clusterName = "sim"
)

// cluster is what a world of several nodes has besides them: who is on which machine, and what of the network is cut. Where
// replicas should be is agreed on by the meta group, as in production; what the world itself knows of it is only for judging.
type cluster struct {
	*world
	ids     []uint64            // of the nodes on the machines; 0: none yet
	stores  []placement.StoreID // of their disks
	used    map[uint64]bool     // node ids that were given
	plans   placement.Config
	cut     [][]bool          // from a machine to another
	stir    uint64            // counts the partitions
	began   map[uint64]uint64 // by shard: the replica that began to lead last
	rivals  rivals
	parted  bool     // a split was asked for
	spoiled *spoiled // nil: no replica differs, as far as the world has to do with it
	*witness
}

// replicas of a shard.
const replicas = 3

// several adds what can go wrong between nodes.
func (f *Faults) several(rnd *rand.Rand) {
	mean := func(least, most int) time.Duration {
		if rnd.IntN(3) == 0 {
			return 0
		}
		return time.Duration(least+rnd.IntN(most-least)) * time.Second
	}
	f.Partitions, f.Wipes, f.Transfers, f.Moves, f.Blackouts, f.Spoils = mean(3, 15), mean(5, 30), mean(2, 10), mean(5, 20), mean(10, 40), mean(5, 20)
	f.Splits, f.Drains = mean(3, 15), mean(5, 20)
	// which binaries may be together, and how a replica with a damaged log is rebuilt, is not for these worlds
	f.Raise, f.Flip = 0, 0
}

// newCluster is one of empty disks. The first node forms the cluster by itself, the others join it.
func (w *world) newCluster() *cluster {
	n := len(w.nodes)
	c := &cluster{world: w, ids: make([]uint64, n), used: map[uint64]bool{1: true}, cut: make([][]bool, n),
		began: map[uint64]uint64{}, witness: newWitness()}
	c.ids[0] = 1
	for i := range n {
		c.cut[i] = make([]bool, n)
		c.stores = append(c.stores, c.newStore())
	}
	c.plans = placement.Config{LeaderGrace: w.between(time.Second, 10*time.Second), Settle: w.between(200*time.Millisecond, 3*time.Second)}
	if w.rnd.IntN(2) == 0 { // an impatient planner, so that much is moved while nodes are only away
		c.plans.Grace = w.between(2*time.Second, 10*time.Second)
	}
	return c
}

// newStore draws the id of a disk.
func (c *cluster) newStore() (id placement.StoreID) {
	for i := range id {
		id[i] = byte(c.rnd.IntN(256))
	}
	return id
}

// on is the machine of a node; false if it is on none any more.
func (c *cluster) on(node uint64) (machine int, ok bool) {
	machine = slices.Index(c.ids, node)
	return machine, machine >= 0
}

// table is the newest that a node has; nil if none has one.
func (c *cluster) table() (t *placement.Table) {
	for _, n := range c.nodes {
		if n == nil || !n.alive {
			continue
		}
		if own := n.dir.Placement(); own != nil && (t == nil || own.Version > t.Version) {
			t = own
		}
	}
	return t
}

// leads notes that a shard began to lead.
func (c *cluster) leads(s *shard) {
	st, _ := s.node.host.Status(s.Shard)
	c.trace("n%d leads s%d in term %d", s.node.self, s.Shard, st.Term)
	c.rival(s)
	if c.began[s.Shard] != 0 {
		c.leaderships++
	}
	if before := c.began[s.Shard]; before != st.Replica {
		if before != 0 {
			c.report.LeaderChanges++
		}
		c.began[s.Shard] = st.Replica
	}
}

// holder is the shard where it is led; of one node, where it is.
func (w *world) holder(id uint64) *shard {
	if w.cluster == nil {
		return w.nodes[0].shards[id-1]
	}
	var found *shard
	var term uint64
	for _, n := range w.nodes {
		if n == nil || !n.alive {
			continue
		}
		if s := n.driver(id); s != nil && s.Machine() != nil && s.Machine().Leading() && s.Machine().Term() > term {
			found, term = s, s.Machine().Term()
		}
	}
	return found
}

// unsettled tells what of the cluster is not as it should be yet; empty: all is.
func (c *cluster) unsettled() string {
	t := c.table()
	if t == nil {
		return "nobody knows the table"
	}
	voters, _ := placement.Rule(replicas, len(c.nodes))
	for machine, n := range c.nodes {
		switch {
		case n == nil || !n.alive:
			return fmt.Sprintf("machine %d is down", machine)
		case n.replicas.Table().Len() < t.Len():
			return fmt.Sprintf("n%d has not heard of all splits", n.self)
		case n.health.Degraded() != "":
			return fmt.Sprintf("n%d is degraded", n.self)
		case n.meta.Leading(): // a node that came back in the place of a drained one is given something after a while only
			v := n.view()
			for m := range t.Members() {
				if v.For(m.ID) <= c.plans.Settle || !n.dir.Healthy(m.ID) {
					return fmt.Sprintf("n%d has not been there for long", m.ID)
				}
			}
			if ds := placement.Plan(v, c.plans); len(ds) > 0 {
				return "not done yet: " + ds[0].Why
			}
		}
	}
	for wish := range t.Groups() {
		if wish.Voters() != voters {
			return fmt.Sprintf("%s is wished at %v", wish.Name(), wish.Replicas)
		}
		leader, last := c.leader(wish.ID)
		if leader == nil {
			return "nobody leads " + wish.Name()
		}
		st, _ := leader.host.Status(wish.ID)
		if !placement.Agrees(wish, st.Conf) {
			return fmt.Sprintf("%s has the configuration %v and not %v", wish.Name(), st.Conf, wish.Replicas)
		}
		if leader.self != wish.Preferred && wish.Preferred != 0 {
			return fmt.Sprintf("n%d leads %s and not n%d", leader.self, wish.Name(), wish.Preferred)
		}
		for _, n := range c.nodes {
			if known, _ := n.dir.Leader(wish.ID); known != leader.self {
				return fmt.Sprintf("n%d does not know the leader of %s", n.self, wish.Name())
			}
		}
		for _, r := range wish.Replicas {
			machine, ok := c.on(r.Node)
			if !ok || c.nodes[machine] == nil || !c.nodes[machine].alive {
				return fmt.Sprintf("n%d is down", r.Node)
			}
			n := c.nodes[machine]
			if on, ok := n.host.Status(wish.ID); !ok || on.Replica != r.ID() || n.appliedOf(wish.ID) != last {
				return fmt.Sprintf("replica %v of %s is not where its leader is, at %d", r, wish.Name(), last)
			}
		}
	}
	if s := t.Parting(); s != nil {
		return s.Name() + " is being split"
	}
	if n := draining(t); n != nil {
		return n.Label() + " is being drained"
	}
	if c.spoiled != nil {
		return fmt.Sprintf("replica %s of s%d differs, and nobody has done anything about it", name(c.spoiled.replica), c.spoiled.shard)
	}
	for n := range t.Members() {
		if _, ok := c.on(n.ID); !ok {
			return fmt.Sprintf("n%d is still a member", n.ID)
		}
	}
	return c.leftovers(t)
}

// leader is the node that leads a group, and where its log ends.
func (c *cluster) leader(shard uint64) (leader *node, last uint64) {
	var term uint64
	for _, n := range c.nodes {
		if n == nil || !n.alive {
			continue
		}
		if st, ok := n.host.Status(shard); ok && st.Leading && st.Term > term {
			leader, last, term = n, st.Last, st.Term
		}
	}
	return leader, last
}

// appliedOf is how far the machine of a group is on this node.
func (n *node) appliedOf(shard uint64) (index uint64) {
	if shard == persistence.MetaShard {
		if n.meta.Machine() != nil {
			index, _ = n.meta.Machine().State().Applied()
		}
		return index
	}
	if s := n.driver(shard); s != nil && s.Machine() != nil {
		index = s.Machine().Applied()
	}
	return index
}

// leftovers tells of a replica that is not wished and still there; empty: there is none.
func (c *cluster) leftovers(t *placement.Table) string {
	for _, n := range c.nodes {
		for _, s := range n.shards {
			if t.Shard(s.Shard) == nil {
				return fmt.Sprintf("s%d is not in the table", s.Shard)
			}
			if w, ok := t.Shard(s.Shard).Replica(n.self); s.Status().ID != 0 && (!ok || w.ID() != s.Status().ID) {
				return fmt.Sprintf("n%d still has the replica %s of s%d", n.self, name(s.Status().ID), s.Shard)
			}
		}
	}
	return ""
}

// compare holds the replicas against each other when all is settled.
func (c *cluster) compare() {
	for wish := range c.table().Groups() {
		digests := map[uint64]bool{}
		text := ""
		for _, r := range wish.Replicas {
			machine, _ := c.on(r.Node)
			n := c.nodes[machine]
			var digest uint64
			if wish.ID != persistence.MetaShard {
				digest = n.shards[wish.ID-1].Index().Digest()
			} else if d, err := n.meta.Machine().State().Digest(); err == nil {
				digest = d
			}
			digests[digest] = true
			text += fmt.Sprintf(" n%d: %016x", r.Node, digest)
		}
		if len(digests) > 1 {
			c.fail("the replicas of %s are not the same:%s", wish.Name(), text)
		}
	}
}

// machine draws one.
func (w *world) machine() int {
	if w.cluster == nil {
		return 0
	}
	return w.rnd.IntN(len(w.nodes))
}

// victim draws the node of a crash; nil if it is down.
func (w *world) victim() *node { return w.nodes[w.machine()] }

// gateway is the node that a client uses, for a read or a write.
func (w *world) gateway(client int, reads bool) *node {
	if w.cluster == nil {
		return w.nodes[client%len(w.nodes)]
	}
	return w.nodes[w.cluster.door(reads)]
}

// serves tells whether a node takes requests of clients.
func (n *node) serves() bool {
	return n != nil && n.alive && (n.world.cluster != nil || n.led == len(n.shards))
}

// trouble sets those faults going that need several nodes.
func (c *cluster) trouble(again func(mean time.Duration, do func())) {
	f := c.o.Faults
	again(f.Partitions, c.partition)
	again(f.Wipes, func() { c.patiently(c.wipe) })
	again(f.Transfers, func() {
		shard := c.rnd.Uint64N(uint64(c.o.Shards)) + 1
		n, _ := c.leader(shard)
		if n == nil {
			return
		}
		st, _ := n.host.Status(shard)
		c.count("leadership handed over")
		to := st.Conf.GetVoters()[c.rnd.IntN(len(st.Conf.GetVoters()))]
		if on, ok := c.on(placement.NodeOf(to)); ok && c.rnd.IntN(4) > 0 {
			c.share(n, on, shard)
		}
		n.toRaft(multiraft.Transfer{Shard: shard, To: to, Done: func(error) {}}) // abrupt, with entries in flight
		if c.rnd.IntN(2) == 0 {
			c.after(c.between(500*time.Microsecond, 5*time.Millisecond), func() { c.isolate(n.id) })
		}
	})
	if len(c.nodes) > replicas {
		again(f.Moves, c.move)
		again(f.Drains, c.drain)
	}
	again(f.Splits, c.split)
	again(f.Spoils, func() { c.patiently(c.spoil) })
	again(f.Blackouts, func() {
		c.count("power cut of all nodes")
		c.blackout()
	})
}

// share hands the states of busy grains from the leader of a shard to another node, which takes them a moment later, or never.
func (c *cluster) share(from *node, to int, shard uint64) {
	x := &actors.Sharing{}
	var gather func()
	gather = func() {
		d := from.driver(shard)
		if !from.alive || d == nil || d.Machine() == nil {
			return
		}
		if d.Machine().Share(x) {
			c.after(c.between(time.Microsecond, 5*time.Millisecond), gather)
			return
		}
		c.checkShared(x.States)
		late := 20 * time.Millisecond
		if c.rnd.IntN(2) == 0 {
			late = 8 * time.Second // another one may lead by then
		}
		c.after(c.between(10*time.Microsecond, late), func() {
			n := c.nodes[to]
			if n == nil || !n.alive || n.driver(shard) == nil || len(x.States) == 0 {
				return
			}
			if d := n.driver(shard); d.Machine() != nil {
				c.count("states of busy grains shared")
				d.Machine().TakeStates(n.clock(), x.States)
			}
		})
	}
	gather()
}

// checkShared fails the run if a shared state rests on an uncommitted record. Only probes are never deleted.
func (c *cluster) checkShared(states []actors.SharedState) {
	for _, shared := range states {
		kind, key := persistence.CutGrain(string(shared.Grain))
		state, err := persistence.DecodeState(shared.State)
		g := c.journal.grains[kind+"/"+key]
		if err != nil || kind == c.kind.Name && (g == nil || state.Seq > uint64(len(g.records))) {
			c.fail("%s/%s is shared at seq %d, which is not committed or not readable (%v)", kind, key, state.Seq, err)
		}
	}
}

// patiently does something as soon as it can be done.
func (c *cluster) patiently(do func() bool) {
	if !c.healed && !do() {
		c.after(c.between(100*time.Millisecond, 500*time.Millisecond), func() { c.patiently(do) })
	}
}

// wipe takes a node's disk away. It comes back with an empty one, as another node. That is done only where the others have
// all there is, as an operator would.
func (c *cluster) wipe() bool {
	n := c.nodes[c.machine()]
	if n == nil || !n.alive || !c.redundant() || c.spoiled != nil {
		return false
	}
	c.count("node wiped")
	synctest.Wait()
	c.empty(n)
	return true
}

// empty ends a node, and lets its machine come back with an empty disk.
func (c *cluster) empty(n *node) {
	if c.planned != nil && c.planned.of == n.disk {
		c.planned = nil
	}
	n.bury()
	c.nodes[n.id] = nil
	c.disks[n.id] = NewDisk()
	c.trace("n%d is wiped", n.self)
	c.ids[n.id], c.stores[n.id] = 0, c.newStore()
	c.after(c.between(10*time.Millisecond, 2*time.Second), func() { c.start(n.id) })
}

// redundant tells whether all nodes are up, and all groups have the replicas that they should have.
func (c *cluster) redundant() bool {
	t := c.table()
	if t == nil {
		return false
	}
	voters, _ := placement.Rule(replicas, len(c.nodes))
	for _, n := range c.nodes {
		if n == nil || !n.alive {
			return false
		}
	}
	for wish := range t.Groups() {
		leader, _ := c.leader(wish.ID)
		if leader == nil || wish.Voters() != voters {
			return false
		}
		if st, _ := leader.host.Status(wish.ID); !placement.Agrees(wish, st.Conf) {
			return false
		}
		for _, r := range wish.Replicas {
			machine, ok := c.on(r.Node)
			if !ok { // it was wiped, and nobody has taken its place yet
				return false
			}
			if c.nodes[machine].appliedOf(wish.ID) == 0 { // quarantined, or yet to be created by a split
				return false
			}
		}
	}
	return true
}

// move lets an operator wish a shard at another place.
func (c *cluster) move() {
	t, n := c.table(), c.nodes[c.machine()]
	if c.spoiled != nil || t == nil || n == nil || !n.alive {
		return
	}
	s := t.Shard(c.rnd.Uint64N(uint64(t.Len())) + 1)
	to := c.ids[c.machine()]
	if _, ok := s.Replica(to); ok || t.Member(to) == nil || len(s.Replicas) == 0 {
		return
	}
	if on, _ := c.on(to); c.nodes[on] == nil || c.nodes[on].host.Has(s.ID) {
		return // as the planner does: nothing goes where an older replica is still to leave, which may be the only voter
	}
	from := c.rnd.IntN(len(s.Replicas))
	set := &metav1.SetReplicas{Shard: s.ID, ExpectedVersion: s.Version, PreferredLeader: s.Preferred}
	for i, r := range s.Replicas {
		w := &metav1.Replica{Node: r.Node, Serial: r.Serial, Voter: r.Voter}
		if i == from {
			w.Node, w.Serial = to, s.NextSerial
			if s.Preferred == r.Node {
				set.PreferredLeader = to
			}
		}
		set.Replicas = append(set.Replicas, w)
	}
	c.count("replica moved")
	n.propose(c.command(&metav1.Command{What: &metav1.Command_SetReplicas{SetReplicas: set}}), func(*metav1.Result, error) {})
}

// partition cuts the network for some seconds.
func (c *cluster) partition() {
	c.mend()
	n := len(c.nodes)
	one := c.machine()
	var kind string
	cut := func(cut bool) {}
	each := func(set func(a, b int) bool) func(bool) {
		return func(on bool) {
			for a := range n {
				for b := range n {
					c.cut[a][b] = on && a != b && set(a, b)
				}
			}
			c.changed()
		}
	}
	flaps := false
	switch c.rnd.IntN(5) {
	case 0:
		kind = "partition"
		side := c.rnd.IntN(1<<n-2) + 1
		cut = each(func(a, b int) bool { return side>>a&1 != side>>b&1 })
	case 1:
		kind = "partition of one way"
		cut = each(func(a, _ int) bool { return a == one })
		if c.rnd.IntN(2) == 0 {
			cut = each(func(_, b int) bool { return b == one })
		}
	case 2:
		kind = "partition with a bridge"
		side := c.rnd.IntN(1 << n)
		cut = each(func(a, b int) bool { return a != one && b != one && side>>a&1 != side>>b&1 })
	case 3:
		kind = "partition of two"
		other := (one + 1 + c.rnd.IntN(n-1)) % n
		cut = each(func(a, b int) bool { return a == one && b == other || a == other && b == one })
	default:
		kind, flaps = "flapping link", true
		cut = each(func(a, b int) bool { return a == one || b == one })
	}
	c.count(kind)
	stir, on, until := c.stir, false, c.now+c.between(500*time.Millisecond, 6*time.Second)
	var turn func()
	turn = func() {
		if c.stir != stir {
			return
		}
		if c.now >= until {
			c.mend()
			return
		}
		on = !on || !flaps
		cut(on)
		if flaps {
			c.after(c.between(100*time.Millisecond, 1500*time.Millisecond), turn)
		} else {
			c.at(until, turn)
		}
	}
	turn()
}

// isolate cuts a node off that has just begun to hand over: it does not hear that another one leads.
func (c *cluster) isolate(machine int) {
	if c.healed {
		return
	}
	c.sever("cut off at a hand-over", machine, func(int) bool { return true }, time.Second, 3*time.Second)
}

// sever replaces any partition with one between a machine and some others, for a time between two bounds.
func (c *cluster) sever(fault string, machine int, from func(other int) bool, shortest, longest time.Duration) {
	c.mend()
	c.count(fault)
	for i := range c.nodes {
		cut := i != machine && from(i)
		c.cut[machine][i], c.cut[i][machine] = cut, cut
	}
	c.changed()
	stir := c.stir
	c.after(c.between(shortest, longest), func() {
		if c.stir == stir {
			c.mend()
		}
	})
}

// mend ends a partition.
func (c *cluster) mend() {
	c.stir++
	for a := range c.cut {
		clear(c.cut[a])
	}
	c.changed()
}

func (c *cluster) heal() {
	c.trace("the network is whole")
	c.mend()
}
