package placement

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Config of the planner. Zero values mean the defaults.
type Config struct {
	// ReplicationFactor of shards; that of the cluster by default. The meta group has 3 voters, 5 with 5, where there are
	// nodes enough.
	ReplicationFactor int
	// Grace is how long a node must be dead before its replicas are replaced; 5 minutes by default. LeaderGrace is how long
	// before others are preferred as leaders; 15 s by default.
	Grace, LeaderGrace time.Duration
	// Settle is how long a node must be alive before anything is moved to it; 3 s by default.
	Settle time.Duration
	// ReportAge is how old a report may be; 10 s by default.
	ReportAge time.Duration
	// MaxMoves is how many shards may be on their way to other replicas at a time; 32 by default.
	MaxMoves int
	// MaxRelocations is how many may be when they lack no replica meanwhile, and only go somewhere else: images take processor and disk
	// from those who wait for an answer. By default MaxMoves if that is given, else as many as there are nodes, from 4 to 32.
	MaxRelocations int
	// MaxTransfers is how many shards one plan gives to another leader, to balance them; 64 by default.
	MaxTransfers int
}

func (c Config) defaults(t *Table) Config {
	set := func(d *time.Duration, to time.Duration) {
		if *d == 0 {
			*d = to
		}
	}
	set(&c.Grace, 5*time.Minute)
	set(&c.LeaderGrace, 15*time.Second)
	set(&c.Settle, 3*time.Second)
	set(&c.ReportAge, 10*time.Second)
	if c.ReplicationFactor == 0 {
		c.ReplicationFactor = t.Cluster.ReplicationFactor
	}
	if c.MaxRelocations == 0 {
		members := 0
		for range t.Members() {
			members++
		}
		c.MaxRelocations = cmp.Or(c.MaxMoves, min(max(4, members), 32))
	}
	if c.MaxMoves == 0 {
		c.MaxMoves = 32
	}
	if c.MaxTransfers == 0 {
		c.MaxTransfers = 64
	}
	return c
}

// Decision is one change that the planner wants.
type Decision struct {
	// Set is the command for it, or one of the others is. Drain: a drain is over. Remove: a drained node that is dead leaves. Split: a
	// shard gives half of its grains to a new one.
	Set    *metav1.SetReplicas
	Drain  *metav1.DrainNode
	Remove *metav1.RemoveNode
	Split  *metav1.SplitShard
	// Why in a sentence.
	Why string
}

// Command of the decision. The id is 16 random bytes.
func (d *Decision) Command(id []byte) *metav1.Command {
	c := &metav1.Command{Id: id, Why: clip(d.Why)}
	switch {
	case d.Drain != nil:
		c.What = &metav1.Command_DrainNode{DrainNode: d.Drain}
	case d.Remove != nil:
		c.What = &metav1.Command_RemoveNode{RemoveNode: d.Remove}
	case d.Split != nil:
		c.What = &metav1.Command_SplitShard{SplitShard: d.Split}
	default:
		c.What = &metav1.Command_SetReplicas{SetReplicas: d.Set}
	}
	return c
}

// Rule is how many voters and learners a shard has on n nodes: one node holds one voter; with two, the second is a learner,
// since two voters would stop when either stops; then as many voters as the replication factor says, but an odd number.
func Rule(factor, n int) (voters, learners int) {
	switch {
	case factor <= 1 || n <= 1:
		return 1, 0
	case n == 2:
		return 1, 1
	}
	return odd(min(factor, n)), 0
}

// odd is the largest odd number up to n, at least 1.
func odd(n int) int { return max(n-1+n%2, 1) }

// plannedNode is a node in the course of a plan.
type plannedNode struct {
	*Node
	there  bool // a member, and not dead for longer than the grace time
	usable bool // a member that stays, and not dead for longer than the grace time
	learns bool // alive and settled
	steady bool // that too, and it stays
	target bool // steady and well: something may be moved to it, or away from it without need
	local  bool // in a leader zone, or there are none
	zone   int
	load   int    // replicas that are wished
	holds  []int  // those shards
	leads  int    // shards that prefer it
	led    []int  // those shards
	room   uint64 // for further replicas, in bytes
	edges  []edge // to whom it could give which of them; nil: not known

	leaderRank LeaderRank
}

// plannedShard is a shard in the course of a plan.
type plannedShard struct {
	*Shard
	replicas  []Replica
	preferred uint64
	serial    uint64
	occupied  []uint64 // nodes that hold a replica by the configuration
	voters    int      // that there are by the configuration
	leader    uint64   // the node that leads now, or 0
	reported  bool
	pending   bool // not yet where it is wished
	held      bool // placed by hand: moved only in need
	deferred  bool // its repair waits for a node that has just joined
	moved     bool // its replicas were changed by this plan
	why       []string
}

func (s *plannedShard) holds(node uint64) bool {
	return slices.ContainsFunc(s.replicas, func(r Replica) bool { return r.Node == node })
}

// room tells whether a replica may be added on a node.
func (s *plannedShard) room(node uint64) bool {
	return !s.holds(node) && !slices.Contains(s.occupied, node)
}

// explain says why the shard is changed.
func (s *plannedShard) explain(format string, args ...any) {
	s.why = append(s.why, fmt.Sprintf(format, args...))
}

// planner is one plan in the making.
type planner struct {
	v       View
	cfg     Config
	nodes   []*plannedNode // by id-1
	zones   []int          // of the nodes
	targets []*plannedNode
	joining *plannedNode // a new member that is about to become a target, or nil
	members int          // that stay
	usable  int
	shards  []*plannedShard
	meta    *plannedShard
	moves   int // that may begin
	// relocations are those of them that may begin for shards that lack no replica.
	relocations int
	transfers   int
	waits       []string // what would be done, and is not for now
}

// Plan says what should change, given what is known: nothing, if everything is as it should be or nothing can be done. It is
// a pure function, and applying what it says and planning again comes to an end.
//
// Rules: the replicas of a shard are on different nodes, and in different zones while there are enough; see [Rule] for
// their number. A set never shrinks unless a node was removed and there are not enough others. Replicas on nodes that
// were removed or replaced, or are dead for longer than the grace time, move. A replica in quarantine is replaced by another
// one on its node, unless its node leads the shard. The nodes hold numbers of replicas, and lead
// numbers of shards, that differ by at most one, as far as zones and deaths allow, with the fewest moves. A node that ails
// keeps its replicas, is given no more of them, and leads nothing that another voter may lead. From a node that is drained all replicas
// move, also those that lead, which send the images for that; nothing moves to it; when it holds nothing more, its drain is over. With two nodes
// leaders are not balanced: they are where the only voters are. Every member is a replica of the meta group. A shard that is too hot for
// a node is split, where nothing else is to be done. Leaders are balanced only among voters of the best [LeaderRank].
func Plan(view View, cfg Config) []Decision {
	ds, _ := Explain(view, cfg)
	return ds
}

// Explain is [Plan], and says what would be changed and is not for now, or what is left as it is, each in a sentence.
func Explain(view View, cfg Config) (ds []Decision, waits []string) {
	if view.Table.Cluster.ID == 0 {
		return nil, nil
	}
	p := &planner{v: view, cfg: cfg.defaults(view.Table)}
	p.moves, p.relocations, p.transfers = p.cfg.MaxMoves, p.cfg.MaxRelocations, p.cfg.MaxTransfers
	p.look()
	p.rebuild()
	p.repair()
	p.spread()
	p.balance()
	p.lead()
	p.warm()
	p.planMeta()
	if ds = append(p.decisions(), p.leave()...); len(ds) == 0 {
		ds = p.divide()
	}
	return ds, p.waiting()
}

// look takes stock.
func (p *planner) look() {
	zones := map[string]int{}
	for n := range p.v.Table.Nodes() {
		seen := p.v.node(n.ID)
		pn := &plannedNode{Node: n, room: math.MaxUint64}
		pn.local, pn.leaderRank = p.v.Table.inLeaderZone(n), p.v.Table.LeaderRank(n.ID)
		if room, known := p.v.Room[n.ID]; known {
			pn.room = room
		}
		pn.there = n.Member() && (seen.Liveness != Dead || p.v.For(n.ID) < p.cfg.Grace)
		pn.learns = n.Member() && seen.Liveness == Alive && p.v.For(n.ID) >= p.cfg.Settle
		if n.Member() && !n.Draining() {
			p.members++
			pn.usable = pn.there
			pn.steady = pn.learns
			// A degraded node can still vote, and the bootstrap cannot end without its replicas.
			pn.target = pn.steady && (seen.Ails == "" || p.v.Table.BootstrapVoters > 0)
			if !pn.steady && p.justJoined(n) {
				p.joining = pn
			}
		}
		zone := "in " + n.Zone
		if n.Zone == "" {
			zone = fmt.Sprint(n.ID) // it fails alone
		}
		if _, ok := zones[zone]; !ok {
			zones[zone] = len(zones)
		}
		pn.zone = zones[zone]
		p.nodes, p.zones = append(p.nodes, pn), append(p.zones, pn.zone)
		if pn.usable {
			p.usable++
		}
		if pn.target {
			p.targets = append(p.targets, pn)
		}
	}
	for sh := range p.v.Table.Groups() {
		s := &plannedShard{Shard: sh, replicas: slices.Clone(sh.Replicas), preferred: sh.Preferred, serial: sh.NextSerial, held: p.v.Now < sh.HeldUntil}
		r, ok := p.v.report(sh.ID, p.cfg.ReportAge)
		if s.reported = ok; ok {
			s.leader = NodeOf(r.Leader)
			s.pending = !Agrees(sh, r.Conf)
			s.voters = max(len(r.Conf.Voters), len(r.Conf.VotersOutgoing))
			for _, list := range [][]uint64{r.Conf.Voters, r.Conf.Learners, r.Conf.VotersOutgoing, r.Conf.LearnersNext} {
				for _, id := range list {
					s.occupied = append(s.occupied, NodeOf(id))
				}
			}
		}
		if sh.ID == MetaShard {
			p.meta = s
			continue
		}
		if s.pending {
			p.begun()
		}
		p.shards = append(p.shards, s)
		for _, r := range s.replicas {
			n := p.node(r.Node)
			n.load++
			n.holds = append(n.holds, len(p.shards)-1)
			if s.pending && !slices.Contains(s.occupied, r.Node) {
				p.take(n, s) // it is on its way
			}
		}
	}
}

// joinTime is how long a new member may take to appear in gossip and settle.
const joinTime = 20 * time.Second

// justJoined reports whether a node is new and has not died since. One that gossip has never seen counts as dead from
// before it joined.
func (p *planner) justJoined(n *Node) bool {
	seen, age := p.v.node(n.ID), time.Duration(p.v.Now-n.Joined)*time.Microsecond
	return age.Abs() < joinTime && (seen.Liveness != Dead || seen.Since < n.Joined)
}

func (p *planner) node(id uint64) *plannedNode { return p.nodes[id-1] }

// rebuild gives nodes other replicas for those that are in quarantine. The shard's leader takes the old one out of the
// configuration first, for it counts for nothing, and then adds the new one, which has nothing and gets an image.
func (p *planner) rebuild() {
	for i, s := range p.shards {
		bad := p.v.Quarantined[s.ID]
		if len(bad) == 0 || !s.reported || !s.pending && p.moves <= 0 {
			continue
		}
		next := slices.Clone(s.replicas)
		for j, r := range next {
			if !slices.Contains(bad, r.ID()) || r.Node == s.leader || !p.node(r.Node).steady {
				continue
			}
			s.explain("replica %s on %s is quarantined", name(r.ID()), p.node(r.Node).Label())
			next[j].Serial = s.serial
			s.serial++
		}
		if !slices.Equal(next, s.replicas) {
			p.move(i, next)
		}
	}
}

// repair gives each shard the number of replicas that it should have, on nodes that are there: first those that lack some
// because of nodes that are gone, and of them first those with the fewest that are left. Those whose leader is to go come last: that spreads
// the replicas of one drained node of five with a tenth fewer moves, and it leads longer.
func (p *planner) repair() {
	type need struct {
		i, left int
		led     int // 1: its leader is to go
	}
	var urgent []need
	for i, s := range p.shards {
		left, gone := 0, false
		for _, r := range s.replicas {
			if p.node(r.Node).usable {
				left++
			} else {
				gone = true
			}
		}
		if gone {
			led := 0
			if s.leader != 0 && !p.node(s.leader).usable {
				led = 1
			}
			urgent = append(urgent, need{i, left, led})
		}
	}
	slices.SortStableFunc(urgent, func(a, b need) int { return cmp.Or(a.left-b.left, a.led-b.led) })
	done := map[int]bool{}
	for _, n := range urgent {
		done[n.i] = true
		s := p.shards[n.i]
		s.deferred = p.joining != nil // a replica that went elsewhere now would be copied again to that node
		if !s.deferred && s.reported && (s.pending || p.may(s)) {
			p.complete(n.i)
		}
	}
	for i, s := range p.shards {
		if !done[i] && s.reported && !s.pending && p.may(s) {
			p.complete(i)
		}
	}
}

// begun counts a move.
func (p *planner) begun() {
	p.moves--
	p.relocations--
}

// relocates tells whether one more shard may go somewhere else that lacks no replica.
func (p *planner) relocates() bool { return p.moves > 0 && p.relocations > 0 }

// may tells whether a shard may be given other replicas now: one that lacks some need not wait for those that lack none.
func (p *planner) may(s *plannedShard) bool {
	there := 0
	for _, r := range s.replicas {
		if p.node(r.Node).there {
			there++
		}
	}
	voters, learners := Rule(p.cfg.ReplicationFactor, p.usable)
	return p.relocates() || p.moves > 0 && there < voters+learners
}

// complete gives a shard the replicas that it should have, if it can.
func (p *planner) complete(i int) {
	s := p.shards[i]
	kept, learners, spare := p.sort(s)
	ruled, wantLearners := Rule(p.cfg.ReplicationFactor, p.usable)
	want := max(ruled, min(odd(s.voters), odd(p.members)))
	if len(kept) == want && len(kept) == len(s.replicas) && (want > 1 || wantLearners == 0) {
		return
	}
	// a set that cannot be had in full is not begun
	fresh := p.candidates(s)
	if len(fresh) == 0 && len(spare) == 1 {
		fresh = p.sourcesOfFailedMove(s, spare[0])
	}
	have := len(kept) + len(fresh) + len(spare)
	for _, r := range learners {
		if p.node(r.Node).usable {
			have++
		}
	}
	for want > 1 && have < want {
		want = odd(want - 1)
	}
	next, voters := p.fill(s, kept, learners, fresh, spare, want)
	switch {
	case want > 1: // voters do
	case wantLearners > 0:
		p.second(s, &next, kept, learners, fresh)
	default:
		for _, r := range learners {
			if !slices.Contains(next, r) && !slices.ContainsFunc(next, func(n Replica) bool { return n.Node == r.Node }) {
				next = append(next, r)
			}
		}
	}
	p.assign(i, next, voters)
}

// sort divides the wished replicas: voters that can stay, learners that can stay, and voters that stay only if there is no
// other, dead members before those that were removed.
func (p *planner) sort(s *plannedShard) (kept, learners, spare []Replica) {
	var removed []Replica
	for _, r := range s.replicas {
		switch n := p.node(r.Node); {
		case n.usable && r.Voter:
			kept = append(kept, r)
		case r.Voter && n.Member():
			spare = append(spare, r)
		case r.Voter:
			removed = append(removed, r)
		case n.Member() && !n.Draining():
			learners = append(learners, r)
		}
	}
	// If voters must go, those that are down go first, and the leader goes last.
	slices.SortStableFunc(kept, func(a, b Replica) int { return p.rank(s, a.Node) - p.rank(s, b.Node) })
	// dead learners cannot be promoted
	slices.SortStableFunc(learners, func(a, b Replica) int { return rankDead(p, a) - rankDead(p, b) })
	return kept, learners, append(spare, removed...)
}

func (p *planner) rank(s *plannedShard, node uint64) int {
	switch {
	case p.v.node(node).Liveness == Dead:
		return 3
	case node == s.leader:
		return 0
	case node == s.preferred:
		return 1
	}
	return 2
}

func rankDead(p *planner, r Replica) int {
	if p.node(r.Node).usable {
		return 0
	}
	return 1
}

// candidates are the nodes that a new replica may go to.
func (p *planner) candidates(s *plannedShard) []*plannedNode {
	var c []*plannedNode
	for _, n := range p.targets {
		if s.room(n.ID) && p.fits(n, s) {
			c = append(c, n)
		}
	}
	return c
}

// sourcesOfFailedMove returns the nodes that were to give up their replica, if its successor was lost before it could
// vote. Such a node gets a new replica, because the leader may be removing the old one at this moment.
func (p *planner) sourcesOfFailedMove(s *plannedShard, lost Replica) []*plannedNode {
	if p.v.node(lost.Node).Liveness == Alive || !slices.Contains(p.newVoters(s), lost.ID()) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.targets), func(n *plannedNode) bool {
		return s.holds(n.ID) || !slices.Contains(s.occupied, n.ID)
	})
}

// fill chooses the voters, in the order of what costs least, and those of equal cost by zone, load and chance.
func (p *planner) fill(s *plannedShard, kept, learners []Replica, fresh []*plannedNode, spare []Replica, want int) (next []Replica, voters int) {
	next = slices.Clone(kept[:min(len(kept), want)])
	for _, r := range learners {
		if len(next) < want && p.node(r.Node).usable {
			r.Voter = true
			next = append(next, r)
		}
	}
	fresh = slices.Clone(fresh)
	for len(next) < want && len(fresh) > 0 {
		best := 0
		for j := range fresh {
			if p.better(s, next, fresh[j], fresh[best]) {
				best = j
			}
		}
		next = append(next, Replica{Node: fresh[best].ID, Serial: s.serial, Voter: true})
		s.serial++
		fresh = slices.Delete(fresh, best, best+1)
	}
	for _, r := range spare {
		if len(next) < want {
			next = append(next, r)
		}
	}
	return next, len(next)
}

// better tells whether a new replica of the shard should rather go to a than to b.
func (p *planner) better(s *plannedShard, next []Replica, a, b *plannedNode) bool {
	if za, zb := p.inZone(next, a.zone), p.inZone(next, b.zone); za != zb {
		return za < zb
	}
	if a.local != b.local && p.localSurplus(next) < 0 {
		return a.local
	}
	if a.load != b.load {
		return a.load < b.load
	}
	return scatter(s.ID, a.ID) < scatter(s.ID, b.ID)
}

// scatter is a number for a shard and a node, so that shards of one node do not all share their other nodes as well.
func scatter(shard, node uint64) uint64 {
	x := shard*0x9e3779b97f4a7c15 ^ node*0xc2b2ae3d27d4eb4f
	x ^= x >> 31
	x *= 0xbf58476d1ce4e5b9
	return x ^ x>>29
}

func (p *planner) inZone(rs []Replica, zone int) int {
	n := 0
	for _, r := range rs {
		if p.zones[r.Node-1] == zone {
			n++
		}
	}
	return n
}

// second adds the learner of a cluster of two nodes to the one voter.
func (p *planner) second(s *plannedShard, next *[]Replica, kept, learners []Replica, fresh []*plannedNode) {
	for _, r := range append(slices.Clone(learners), kept...) {
		if len(*next) == 1 && r.Node != (*next)[0].Node && p.node(r.Node).usable {
			r.Voter = false
			*next = append(*next, r)
		}
	}
	for _, n := range fresh {
		if len(*next) == 1 && n.ID != (*next)[0].Node {
			*next = append(*next, Replica{Node: n.ID, Serial: s.serial})
			s.serial++
		}
	}
	for _, r := range learners { // one that is dead, rather than none
		if len(*next) == 1 {
			*next = append(*next, r)
		}
	}
}

// assign sets the replicas of a shard, if they are others.
func (p *planner) assign(i int, next []Replica, voters int) {
	s := p.shards[i]
	slices.SortFunc(next, byNode)
	if slices.Equal(next, s.replicas) {
		if !s.moved {
			s.serial = s.NextSerial
		}
		return
	}
	for _, r := range s.replicas {
		n := p.node(r.Node)
		if slices.ContainsFunc(next, func(x Replica) bool { return x.Node == r.Node }) {
			continue
		}
		switch {
		case n.usable:
			s.explain("the replica on %s is no longer needed", n.Label())
		case n.Status == metav1.Status_STATUS_REPLACED:
			s.explain("%s was replaced by node %d", n.Label(), n.ReplacedBy)
		case !n.Member():
			s.explain("%s was removed", n.Label())
		case n.Draining():
			s.explain("%s is draining", n.Label())
		default:
			s.explain("%s has been down for %s", n.Label(), p.v.For(n.ID).Round(time.Second))
		}
	}
	if len(s.why) == 0 {
		s.explain("the cluster has %d nodes, so the shard needs %s", p.usable,
			counted(voters, "voter")+learnersToo(len(next)-voters))
	}
	p.move(i, next)
}

func learnersToo(n int) string {
	if n == 0 {
		return ""
	}
	return " and " + counted(n, "learner")
}

func byNode(a, b Replica) int { return int(int64(a.Node) - int64(b.Node)) }

// move lets a shard have other replicas.
func (p *planner) move(i int, next []Replica) {
	s := p.shards[i]
	for _, r := range s.replicas {
		n := p.node(r.Node)
		n.load--
		n.holds = slices.DeleteFunc(n.holds, func(at int) bool { return at == i })
	}
	for _, r := range next {
		n := p.node(r.Node)
		n.load++
		n.holds = append(n.holds, i)
		if !s.holds(r.Node) {
			p.take(n, s)
			s.explain("%s receives a replica", n.Label())
		}
	}
	if !s.pending && !s.moved {
		p.begun()
	}
	s.replicas, s.moved = next, true
}

// replace moves one replica of a shard to another node.
func (p *planner) replace(i int, from, to *plannedNode) {
	s := p.shards[i]
	next := slices.Clone(s.replicas)
	for j, r := range next {
		if r.Node == from.ID {
			next[j] = Replica{Node: to.ID, Serial: s.serial, Voter: r.Voter}
		}
	}
	s.serial++
	slices.SortFunc(next, byNode)
	p.move(i, next)
}

// decisions are the shards that were changed.
func (p *planner) decisions() []Decision {
	var ds []Decision
	for _, s := range append(p.shards, p.meta) {
		if slices.Equal(s.replicas, s.Replicas) && s.preferred == s.Preferred {
			continue
		}
		ds = append(ds, Decision{Why: s.Name() + ": " + strings.Join(s.why, "; "), Set: &metav1.SetReplicas{Shard: s.ID,
			ExpectedVersion: s.Version, Replicas: messages(s.replicas), PreferredLeader: s.preferred}})
	}
	return ds
}

func counted(n int, noun string) string { return english.Plural(n, noun, "") }

func sortedKeys[V any](m map[uint64]V) []uint64 { return slices.Sorted(maps.Keys(m)) }
