package reconciler

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// Segments reports where sealed history is. Raft does not replicate it, so a replica that has caught up may lack it.
type Segments interface {
	// Complete reports whether a node holds all segments of a shard that is led here.
	Complete(shard, node uint64) bool
	// Released reports whether this node may leave the cluster.
	Released() bool
}

// keepsSegments reports whether every new voter, and a quorum of the resulting ones, holds a group's segments.
func keepsSegments(s Segments, g *multiraft.Group, change *raftpb.ConfChangeV2) bool {
	if s == nil || g.Shard == placement.MetaShard {
		return true
	}
	incomplete := func(id uint64) bool { return !s.Complete(g.Shard, placement.NodeOf(id)) }
	voters := slices.Clone(g.Conf.GetVoters())
	for _, c := range change.GetChanges() {
		switch id := c.GetNodeId(); {
		case c.GetType() != raftpb.ConfChangeAddNode:
			voters = slices.DeleteFunc(voters, func(voter uint64) bool { return voter == id })
		case incomplete(id):
			return false
		default:
			voters = append(voters, id)
		}
	}
	return slices.Equal(voters, g.Conf.GetVoters()) || len(slices.DeleteFunc(voters, incomplete)) > len(voters)/2
}
