package placement

import (
	"fmt"
	"math"
	"slices"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// A shard is split in these steps: the meta group wishes it (SplitShard), and says which shard will be new; every node that holds a
// replica makes a copy beside it ([Shard.Gives]); the shard's leader writes the split into its journal when the voters have theirs
// ([Parts]), and from there on the new shard is a group of its own; the meta group hears of it (EndSplit), and so do the nodes that
// hold neither. The journal is the truth: those who read it there tell again what the meta group may have missed.

// Split is the decision to split a shard because somebody wants it. It is refused, with an *[Unmovable], where it could not be done.
func Split(view View, shard uint64) (*Decision, error) {
	t := view.Table
	s := t.Shard(shard)
	if s == nil || shard == MetaShard {
		return nil, unmovable(UnknownShard, "the cluster has no shard %d", shard)
	}
	report, reported := view.report(shard, Config{}.defaults(t).ReportAge)
	switch o := t.Parting(); {
	case o != nil:
		return nil,
			unmovable(UnderWay, "%s is being split and only one split runs at a time: wait for it to finish", o.Name())
	case !reported:
		return nil, unmovable(NotReported, "no leader of shard %d has reported recently", shard)
	case !Agrees(s, report.Conf):
		return nil,
			unmovable(UnderWay, "the replicas of shard %d are being changed: wait for that change to finish", shard)
	}
	for _, r := range s.Replicas {
		if room, known := view.Room[r.Node]; known && room < view.Sizes[shard] {
			return nil, unmovable(NoRoom, "splitting shard %d copies its history on each node and needs %d MiB, "+
				"but %s has only %d MiB of disk space available", shard, view.Sizes[shard]>>20, t.Node(r.Node).Label(),
				room>>20)
		}
	}
	return &Decision{Why: s.Name() + ": split requested", Split: &metav1.SplitShard{Shard: shard}}, nil
}

// splitShard begins to split a shard. The result's value is the new one.
func (s *State) splitShard(m *metav1.SplitShard, r *metav1.Result) {
	t := s.table
	sh := t.Shard(m.Shard)
	if sh == nil || sh.ID == MetaShard {
		r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_SHARD
		return
	}
	if o := t.Parting(); o != nil {
		r.Outcome, r.Value = metav1.Outcome_OUTCOME_SPLITTING, o.ID
		return
	}
	last := t.LastHash(sh)
	if last == sh.FirstHash || t.Len() >= maxShards {
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	}
	c := *sh
	c.Gives, c.GivesFrom = uint64(t.Len())+1, sh.FirstHash+(last-sh.FirstHash)/2+1
	s.table = t.setShard(&c)
	r.Outcome, r.Value = metav1.Outcome_OUTCOME_DONE, c.Gives
}

// endSplit takes the new shard in.
func (s *State) endSplit(m *metav1.EndSplit, r *metav1.Result) {
	t := s.table
	r.Value = m.Shard
	from := t.Parting()
	if from == nil || from.Gives != m.Shard {
		if r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_SHARD; t.Shard(m.Shard) != nil && t.Shard(m.Shard).SplitIndex == m.Index {
			r.Outcome = metav1.Outcome_OUTCOME_DONE // somebody has said it before
		}
		return
	}
	if m.Index == 0 {
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	}
	half := newShard(from.Gives, from.GivesFrom)
	half.Parent, half.SplitIndex = from.ID, m.Index
	// The group has the replicas that the other one had at the split, so that none may be called again as one of those was.
	half.Replicas, half.NextSerial, half.Preferred = slices.Clone(from.Replicas), from.NextSerial, from.Preferred
	half.SplitSerial = from.NextSerial
	c := *from
	c.Gives, c.GivesFrom = 0, 0
	n := *t.setShard(&c)
	n.shards = slices.Insert(n.shards, t.Len(), half) // the meta group stays the last
	n.index()
	s.table = &n
	r.Outcome = metav1.Outcome_OUTCOME_DONE
}

// Parting is the shard that is being split; nil: none is.
func (t *Table) Parting() *Shard {
	for s := range t.Shards() {
		if s.Gives != 0 {
			return s
		}
	}
	return nil
}

// Made tells whether a replica was to be made by the split that the shard began with. One of those is never opened empty: it would have
// forgotten what it voted for, and two of them could elect one that has nothing.
func (s *Shard) Made(replica uint64) bool { return s.Parent != 0 && SerialOf(replica) < s.SplitSerial }

// Beginning is how many shards there were before any was split.
func (t *Table) Beginning() int {
	n := 0
	for s := range t.Shards() {
		if s.Parent == 0 {
			n++
		}
	}
	return n
}

// LastHash that a shard owns.
func (t *Table) LastHash(s *Shard) uint64 {
	last := uint64(math.MaxUint64)
	for o := range t.Shards() {
		if o.FirstHash > s.FirstHash {
			last = min(last, o.FirstHash-1)
		}
	}
	return last
}

// Parts tells whether the leader of a shard that is being split may write that into its journal now, and otherwise what is waited for.
// ready are the replicas that have their copy. Of the voters that answer, all must have one, and in any case most: the others would
// stand still until they have theirs.
func Parts(wish *Shard, g Group, ready func(replica uint64) bool) (now bool, why string) {
	if g.Pending || !Agrees(wish, g.Conf) {
		return false, "the replicas of " + wish.Name() + " are being changed"
	}
	have := 0
	for _, id := range g.Conf.Voters {
		if ready(id) {
			have++
		} else if g.active(id) {
			return false, fmt.Sprintf("node %d is copying %s", NodeOf(id), wish.Name())
		}
	}
	if have <= len(g.Conf.Voters)/2 {
		return false, fmt.Sprintf("%d of %d nodes have copied %s", have, len(g.Conf.Voters), wish.Name())
	}
	return true, ""
}
