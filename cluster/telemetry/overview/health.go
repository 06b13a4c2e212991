package overview

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/granary-dev/granary/persistence"
)

// MaxLag is how many entries a replica may be behind and still count: it would catch up within moments.
const MaxLag = 10_000

// Health of a cluster.
type Health struct {
	// Degraded: something needs time or an operator.
	Degraded bool
	// Sentence says it to people, with the most urgent first.
	Sentence string
	// Survives is how many nodes may be lost, whichever they are, without a shard losing its majority.
	Survives int
	// Nodes that are up, shards that have a leader, have too few good replicas, answer nothing, and moves under way.
	Up, Led, UnderReplicated, Unavailable, Moves int
	// Draining are the nodes that are on their way out.
	Draining   int
	leaderless int // and nothing else is wrong with them
	unreported int // though they have a leader that answers
}

// wanted is how many replicas a shard should have on this many nodes: with two, the second only learns, and an even number
// of voters survives no more than the odd one below it.
func wanted(nodes, factor int) int {
	switch {
	case nodes <= 2:
		return min(nodes, factor)
	case nodes == 4:
		return min(3, factor)
	}
	return min(nodes, factor)
}

// UnderReplicated tells whether a shard has fewer replicas that are up and have caught up than it should, or too few of them
// that may vote.
func (v *View) UnderReplicated(s *Shard) bool {
	if s.Unreported {
		return true
	}
	up, good, vote := v.up(), 0, 0
	for _, r := range s.Replicas {
		if up[r.Node] && r.Lag <= MaxLag && !r.Waits {
			good++
			vote += int(one(r.Role == Voter))
		}
	}
	want := wanted(v.staying(), v.ReplicationFactor)
	return good < want || want > 2 && (vote < want || survives(s, up) < (want-1)/2) // the last: while voters change
}

// up are the nodes that answer, and those that may.
func (v *View) up() map[uint64]bool {
	up := map[uint64]bool{}
	for _, n := range v.Nodes {
		up[n.ID] = n.Status == Up
	}
	return up
}

// staying is how many nodes are not on their way out.
func (v *View) staying() int {
	n := 0
	for i := range v.Nodes {
		n += int(one(v.Nodes[i].Drain == Stays))
	}
	return n
}

// Holds is how many replicas a node has, and how many of them lead.
func (v *View) Holds(node uint64) (replicas, leaders int) {
	for i := range v.Shards {
		s := &v.Shards[i]
		for _, r := range s.Replicas {
			replicas += int(one(r.Node == node))
		}
		leaders += int(one(s.Leader == node))
	}
	return replicas, leaders
}

// Health looks at everything.
func (v *View) Health() Health {
	h := Health{Survives: math.MaxInt, Draining: len(v.Nodes) - v.staying()}
	up := v.up()
	for _, is := range up {
		h.Up += int(one(is))
	}
	for _, n := range v.Nodes {
		if l := n.Load; l != nil && l.DiskTotal > 0 && persistence.Low(l.DiskFree, l.DiskReserve) {
			up[n.ID] = false // it may lack the room to catch up
		}
		if n.cannotReconnect() || n.BadLinks != "" { // it may not reach the other survivors
			up[n.ID] = false
		}
		if n.Slow { // every commit would wait for it
			up[n.ID] = false
		}
	}
	for i := range v.Shards {
		s := &v.Shards[i]
		h.Led += int(one(s.Leader != 0))
		h.leaderless += int(one(s.Leader == 0 && s.Unavailable == ""))
		h.UnderReplicated += int(one(v.UnderReplicated(s)))
		h.unreported += int(one(s.Unreported))
		h.Unavailable += int(one(s.Unavailable != ""))
		h.Moves += len(s.Moves)
		h.Survives = min(h.Survives, survives(s, up))
	}
	if len(v.Shards) == 0 {
		h.Survives = 0
	}
	h.sentence(v)
	h.Sentence += v.notices()
	return h
}

// survives is how many nodes a shard may lose and still have its majority.
func survives(s *Shard, up map[uint64]bool) int {
	if s.Unreported {
		return 0
	}
	return max(0, spareVotes(s, func(r Replica) bool { return up[r.Node] && !r.Waits }))
}

// spareVotes is the number of voters that count, minus a quorum.
func spareVotes(s *Shard, counts func(Replica) bool) int {
	alive := map[uint64]bool{}
	var voters []uint64
	for _, r := range s.Replicas {
		alive[r.ID] = counts(r)
		if r.Role == Voter {
			voters = append(voters, r.ID)
		}
	}
	quorums := s.Quorums
	if quorums == nil {
		quorums = [][]uint64{voters}
	}
	may := math.MaxInt
	for _, q := range quorums {
		n := 0
		for _, id := range q {
			n += int(one(alive[id]))
		}
		may = min(may, n-(len(q)/2+1))
	}
	return may
}

func (h *Health) sentence(v *View) {
	var bad []string
	all := len(v.Shards)
	if n := h.leaderless; n > 0 && v.withoutQuorum() == 0 { // during an election, or just after this node's start
		bad = append(bad, of(n, all, "have", "has")+" no leader yet, as far as this node knows")
	} else if n > 0 {
		bad = append(bad, fmt.Sprintf("%s no leader and %s unavailable until a majority of %s replicas is back",
			of(n, all, "have", "has"), which(n, "are", "is"), which(n, "their", "its")))
	}
	for i := range v.Shards {
		if why := v.Shards[i].Unavailable; why != "" { // the first stands for all
			bad = append(bad, fmt.Sprintf("%s unavailable (shard %d: %s)",
				of(h.Unavailable, all, "are", "is"), v.Shards[i].ID, why))
			break
		}
	}
	for _, n := range v.Nodes {
		switch {
		case n.BadLinks != "":
			bad = append(bad, fmt.Sprintf("%s is unfit to lead: %s", n.called(), n.BadLinks))
		case n.Status == Down:
			bad = append(bad, n.called()+" is down")
		case n.Status == Suspect:
			bad = append(bad, n.called()+" is not responding")
		case n.Ails != "":
			bad = append(bad, fmt.Sprintf("%s is unfit to lead: %s", n.called(), n.Ails))
		case n.Load != nil && n.Load.Refuses != "":
			bad = append(bad, fmt.Sprintf("%s is refusing new events: %s", n.called(), n.Load.Refuses))
		}
	}
	bad = append(bad, v.certificateFaults()...)
	if n := h.unreported; n > 0 {
		bad = append(bad, of(n, all, "have", "has")+" not been reported by a leader yet")
	}
	if n := h.UnderReplicated - h.unreported; n > 0 {
		bad = append(bad, fmt.Sprintf("%s under-replicated (fewer than %s)%s", of(n, all, "are", "is"),
			counted(wanted(v.staying(), v.ReplicationFactor), "healthy replica"), h.underWay()))
	}
	for _, n := range v.Nodes {
		if n.Status == Up && n.Load != nil && n.Load.StorageProblem != "" { // an archive outage affects all alike
			bad = append(bad, n.called()+" "+n.Load.StorageProblem+" (see granary storage status)")
			break
		}
	}
	if n := v.SuspendedGrains(); n > 0 {
		bad = append(bad, counted(int(n), "grain")+" suspended (see granary grain suspended)")
	}
	if len(bad) > 0 {
		h.Degraded = true
		bad = append(bad, v.drains()...)
		if len(v.Nodes) > 1 {
			bad = append(bad, h.survival(v))
		}
		h.Sentence = "degraded: " + strings.Join(bad, "; ")
		return
	}
	switch {
	case len(v.Nodes) == 1:
		h.Sentence = fmt.Sprintf("healthy: 1 node, %s, no replication; fault tolerance: 0 nodes", shards(all))
	default:
		said := append(v.drains(), h.survival(v))
		h.Sentence = fmt.Sprintf("healthy: %d nodes, %s with %s each%s; %s", len(v.Nodes), shards(all),
			replicaRoles(v.staying(), v.ReplicationFactor), h.underWay(), strings.Join(said, "; "))
	}
}

// drains says how far each drain is.
func (v *View) drains() (all []string) {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		switch replicas, leaders := v.Holds(n.ID); n.Drain {
		case Draining:
			all = append(all, fmt.Sprintf("%s is draining, %s and %s left", n.called(), counted(replicas, "replica"),
				counted(leaders, "leader")))
		case Drained:
			all = append(all, n.called()+" is drained and about to leave")
		case Stays, Left:
		}
	}
	return all
}

func counted(n int, noun string) string { return english.Plural(n, noun, "") }

// survival says what the loss of a node would mean.
func (h *Health) survival(v *View) string {
	text := "fault tolerance: " + counted(h.Survives, "node")
	switch stopped := v.worstLoss(); {
	case stopped == 0:
	case h.leaderless > 0:
		text += fmt.Sprintf(" (the loss of another node would stop up to %s)", counted(stopped, "more shard"))
	default:
		text += fmt.Sprintf(" (the loss of a node would stop up to %d of %s)", stopped, shards(len(v.Shards)))
	}
	return text
}

func (h *Health) underWay() string {
	switch h.Moves {
	case 0:
		return ""
	case 1:
		return ", 1 move in progress"
	}
	return fmt.Sprintf(", %d moves in progress", h.Moves)
}

// called is how a node is spoken of.
func (n *Node) called() string {
	if n.Name == "" {
		return "node " + strconv.FormatUint(n.ID, 10)
	}
	return fmt.Sprintf("node %d (%s)", n.ID, n.Name)
}

// of is some of all shards with a verb.
func of(n, all int, several, single string) string {
	if n == 1 {
		return fmt.Sprintf("1 of %s %s", shards(all), single)
	}
	return fmt.Sprintf("%d of %s %s", n, shards(all), several)
}

func which(n int, several, single string) string {
	if n == 1 {
		return single
	}
	return several
}

func shards(n int) string { return counted(n, "shard") }

func one(is bool) uint8 {
	if is {
		return 1
	}
	return 0
}
