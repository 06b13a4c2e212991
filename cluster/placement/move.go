package placement

import (
	"fmt"
	"slices"
	"time"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Hold is for how long a replica that was moved by hand stays where it is, unless there is need.
const Hold = time.Hour

// NoMove is why a replica cannot be moved by hand.
type NoMove uint8

// Reasons.
const (
	// UnknownShard: there is none of that id.
	UnknownShard NoMove = iota + 1
	// UnknownNode: one of the nodes is no member.
	UnknownNode
	// NoReplica: the node that is to give one away has none.
	NoReplica
	// HasReplica: the other one has one already.
	HasReplica
	// GoesAway: the other one is being drained.
	GoesAway
	// NotWell: the other one does not answer, or ails.
	NotWell
	// NoRoom on its disk.
	NoRoom
	// SameZone: a zone would hold two replicas that holds one now.
	SameZone
	// UnderWay: the shard's replicas are changing already.
	UnderWay
	// NotReported: its leader has not reported lately, so nobody knows where its replicas are.
	NotReported
)

// Unmovable is the refusal of a move.
type Unmovable struct {
	Reason NoMove
	// Why in words.
	Why string
}

func (u *Unmovable) Error() string { return u.Why }

func unmovable(reason NoMove, format string, args ...any) *Unmovable {
	return &Unmovable{reason, fmt.Sprintf(format, args...)}
}

// Move is the decision to move a replica of a shard from one node to another because somebody wants it. It is refused, with an
// *[Unmovable], where the planner would not do it either. Whoever leads goes on to do so: where the node that gives its replica
// away was to lead, the other one is. The planner leaves the replicas of the shard alone for [Hold], and makes up for it with
// others.
func Move(view View, shard, from, to uint64) (*Decision, error) {
	t := view.Table
	s, a, b := t.Shard(shard), t.Member(from), t.Member(to)
	switch {
	case s == nil || shard == MetaShard:
		return nil, unmovable(UnknownShard, "the cluster has no shard %d", shard)
	case a == nil:
		return nil, unmovable(UnknownNode, "node %d is not a member of the cluster", from)
	case b == nil:
		return nil, unmovable(UnknownNode, "node %d is not a member of the cluster", to)
	}
	old, has := s.Replica(from)
	_, holds := s.Replica(to)
	report, reported := view.report(shard, Config{}.defaults(t).ReportAge)
	switch {
	case holds:
		return nil, unmovable(HasReplica, "%s already holds a replica of shard %d", b.Label(), shard)
	case !has:
		return nil, unmovable(NoReplica, "%s holds no replica of shard %d", a.Label(), shard)
	case b.Draining():
		return nil, unmovable(GoesAway, "%s is draining and cannot receive replicas", b.Label())
	case view.node(to).Liveness != Alive:
		return nil, unmovable(NotWell, "%s is not responding", b.Label())
	case view.node(to).Ails != "":
		return nil, unmovable(NotWell, "%s cannot receive replicas: %s", b.Label(), view.node(to).Ails)
	case !reported:
		return nil, unmovable(NotReported, "no leader of shard %d has reported recently", shard)
	case !Agrees(s, report.Conf):
		return nil,
			unmovable(UnderWay, "the replicas of shard %d are being changed: wait for that change to finish", shard)
	}
	if room, known := view.Room[to]; known && room < view.Sizes[shard] {
		return nil, unmovable(NoRoom, "shard %d needs %d MiB, but %s has only %d MiB of disk space available", shard,
			view.Sizes[shard]>>20, b.Label(), room>>20)
	}
	for _, r := range s.Replicas {
		if n := t.Node(r.Node); r.Node != from && b.Zone != "" && n.Zone == b.Zone && a.Zone != b.Zone {
			return nil, unmovable(SameZone, "%s shares zone %q with %s, which holds a replica of shard %d: "+
				"a zone failure would affect both", b.Label(), b.Zone, n.Label(), shard)
		}
	}
	next := slices.DeleteFunc(slices.Clone(s.Replicas), func(r Replica) bool { return r.Node == from })
	next = append(next, Replica{Node: to, Serial: s.NextSerial, Voter: old.Voter})
	slices.SortFunc(next, byNode)
	leader := s.Preferred
	if leader == from {
		leader = to
	}
	return &Decision{Why: fmt.Sprintf("%s: replica move requested from %s to %s", s.Name(), a.Label(), b.Label()),
		Set: &metav1.SetReplicas{Shard: shard, ExpectedVersion: s.Version, Replicas: messages(next), PreferredLeader: leader, Hold: uint64(Hold.Microseconds())}}, nil
}
