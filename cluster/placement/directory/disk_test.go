package directory

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/replication/multiraft"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestOnlyRespondingVotersMakeAFullNodeUnneeded(t *testing.T) {
	for _, test := range []struct {
		name           string
		secondResponds bool
		leader         uint64 // as the third node's replica knows it
		linkLost, want bool
	}{
		{"healthy", true, 1, false, true},
		{"a replica does not respond", false, 1, false, false},
		{"the leader has failed", true, 2, true, false},
		{"the leadership was transferred", true, 2, false, true},
	} {
		d := New(func() int64 { return 1e6 })
		d.SetGroups(&multiraft.View{Node: 3, Leaders: map[uint64]multiraft.Leader{1: {Replica: test.leader}}})
		room := &granaryv1.NodeLoad{DiskFreeBytes: 1 << 40}
		d.Merge(&peerv1.ReportResponse{
			Nodes: []*peerv1.NodeReport{{Node: 1, Load: room}, {Node: 2, Load: room}},
			Shards: []*peerv1.ShardReport{{Shard: 1, Leader: 1, Replicas: []*peerv1.ReplicaReport{
				{Replica: 1, Active: true}, {Replica: 2, Active: test.secondResponds}, {Replica: 3, Active: true}}}},
		})
		if test.linkLost {
			d.LinkLost()
		}
		if got := d.CommitsWithout(1, &raftpb.ConfState{Voters: []uint64{1, 2, 3}}, 3); got != test.want {
			t.Errorf("%s: commits without the third node: %t", test.name, got)
		}
	}
}
