package multiraft

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

func (s *Scheduler) openGroup(in Open) error {
	if err := s.host.Add(in.Shard, in.Replica, in.Log, in.Applied); err != nil {
		s.emit(in.Shard, replication.Failed{Err: err})
		return nil
	}
	if i, found := slices.BinarySearch(s.shards, in.Shard); !found {
		s.shards = slices.Insert(s.shards, i, in.Shard)
	}
	if in.Campaign {
		return s.host.Stand(in.Shard)
	}
	if m := s.early[in.Shard]; m != nil { // saves the sender a retry
		return s.host.Step(in.Shard, m)
	}
	return nil
}

func (s *Scheduler) remove(shard uint64) {
	delete(s.withdrawing, shard)
	s.host.Remove(shard)
}

// closeGroup stops a group and emits an event after its last write. Any earlier, that write could land on top of
// whatever replaces the group's keys.
func (s *Scheduler) closeGroup(shard uint64, event any) {
	s.remove(shard)
	s.open.events = append(s.open.events, replication.Event{Shard: shard, Input: event})
}

func (s *Scheduler) withdraw(shard uint64) {
	if s.stepDown(shard) {
		s.withdrawing[shard] = s.ticks + withdrawTicks
	} else {
		s.remove(shard)
	}
}

// stepDown offers the leadership to the voter with the longest log and reports whether a transfer is in progress.
func (s *Scheduler) stepDown(shard uint64) bool {
	st, _ := s.host.Status(shard)
	if !st.Leading || st.Transferring != 0 {
		return st.Leading
	}
	voters := slices.Clone(st.Conf.GetVoters())
	slices.SortStableFunc(voters, func(a, b uint64) int {
		return cmp.Compare(st.Progress[b].Match, st.Progress[a].Match)
	})
	for _, id := range voters {
		if id != st.Replica && s.host.Transfer(shard, id) == nil {
			return true
		}
	}
	return false
}

func (s *Scheduler) offer(in Snapshot) {
	switch {
	case s.installing[in.Shard]: // the sender lost its connection and retried
		in.Done(fmt.Errorf("a Raft snapshot of shard %s is already being installed", ShardName(in.Shard)))
	case s.host.Replica(in.Shard) != in.Replica:
		in.Done(fmt.Errorf("replica %s of shard %s is not open on this node",
			ReplicaName(in.Replica), ShardName(in.Shard)))
	case !s.host.MayInstall(in.Shard, in.Index, in.Term):
		in.Done(nil)
	default:
		s.installing[in.Shard] = true
		term, vote := s.host.Vote(in.Shard)
		s.closeGroup(in.Shard, Install{in, term, vote})
	}
}

// ShardName formats a shard id for messages.
func ShardName(shard uint64) string {
	if shard == persistence.MetaShard {
		return "meta group"
	}
	return fmt.Sprint(shard)
}

// ReplicaName formats a replica id as node.serial.
func ReplicaName(id uint64) string {
	return fmt.Sprintf("%d.%d", placement.NodeOf(id), placement.SerialOf(id))
}

// Members returns the replicas of a configuration in every role. A joint configuration repeats some.
func Members(c *raftpb.ConfState) []uint64 {
	return slices.Concat(c.GetVoters(), c.GetLearners(), c.GetVotersOutgoing(), c.GetLearnersNext())
}

// ReplicaOn returns a node's replica in a configuration, or 0.
func ReplicaOn(c *raftpb.ConfState, node uint64) uint64 {
	for _, id := range Members(c) {
		if placement.NodeOf(id) == node {
			return id
		}
	}
	return 0
}
