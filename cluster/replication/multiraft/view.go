package multiraft

import (
	"cmp"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
)

// View is an immutable summary of a node's groups.
type View struct {
	Node uint64
	// Leaders has the groups with a known leader.
	Leaders map[uint64]Leader
	// Led has the groups that this node leads, in shard order. It may be a few ticks older than Leaders.
	Led []Group
}

// Leader is the leading replica of a term.
type Leader struct{ Replica, Term uint64 }

// Group is a group as its leader sees it.
type Group struct {
	Shard, Term, Applied uint64
	placement.Group
}

// Group returns a group that this node leads, or nil.
func (v *View) Group(shard uint64) *Group {
	i, found := sort.Find(len(v.Led), func(i int) int { return cmp.Compare(shard, v.Led[i].Shard) })
	if !found {
		return nil
	}
	return &v.Led[i]
}

func (v *View) follows(node uint64) bool {
	for _, leader := range v.Leaders {
		if placement.NodeOf(leader.Replica) == node {
			return true
		}
	}
	return false
}

func (s *Scheduler) updateView(fx *Effects) {
	fx.LeadersChanged = s.leaderEpoch != s.host.LeaderEpoch()
	if !fx.LeadersChanged && !s.refresh {
		return
	}
	fx.View = &View{Node: s.node, Leaders: s.view.Leaders, Led: s.view.Led}
	if fx.LeadersChanged {
		fx.View.Leaders = s.leaders()
	}
	if s.refresh {
		fx.View.Led = s.led()
	}
	s.view, s.leaderEpoch, s.refresh = fx.View, s.host.LeaderEpoch(), false
}

func (s *Scheduler) leaders() map[uint64]Leader {
	leaders := make(map[uint64]Leader, len(s.shards))
	for _, shard := range s.shards {
		id, term := s.host.Leader(shard)
		if id == 0 {
			continue
		}
		leaders[shard] = Leader{id, term}
		if s.lastLeaders[shard] != id {
			s.lastLeaders[shard] = id
			s.LeaderChanges.Add(1)
			if placement.NodeOf(id) == s.node {
				s.host.Logger.Debug("became leader", "shard", ShardName(shard), "term", term)
			}
		}
	}
	return leaders
}

func (s *Scheduler) led() (led []Group) {
	for _, shard := range s.shards {
		if id, _ := s.host.Leader(shard); placement.NodeOf(id) != s.node {
			continue
		}
		// Peers delete replicas on the strength of a reported configuration, so its commit must survive a crash.
		if slices.Contains(s.open.reconfigured, shard) || slices.Contains(s.sealed.reconfigured, shard) {
			if old := s.view.Group(shard); old != nil {
				led = append(led, *old)
			}
		} else if st, _ := s.host.Status(shard); st.Leading {
			led = append(led, groupOf(shard, st))
		}
	}
	return led
}

func groupOf(shard uint64, st replication.Status) Group {
	progress := make(map[uint64]placement.Progress, len(st.Progress))
	for id, p := range st.Progress {
		progress[id] = placement.Progress{Match: p.Match, Active: p.Heard() || id == st.Replica}
	}
	return Group{shard, st.Term, st.Applied, placement.Group{Self: st.Replica, Conf: proto.CloneOf(st.Conf),
		Last: st.Last, Pending: st.Transferring != 0, Progress: progress}}
}
