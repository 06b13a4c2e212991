package admin

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
)

// After a restart, gossip reports a node as up before its leaders have reconnected to it.
func TestSilentReplicaAddsNoFaultTolerance(t *testing.T) {
	for answers, want := range map[bool]int{true: 1, false: 0} {
		view, report := overview.View{ReplicationFactor: 3}, directory.Report{}
		report.Conf, report.Progress, report.Last = &raftpb.ConfState{}, map[uint64]placement.Progress{}, 9
		for _, node := range []uint64{1, 2, 3} {
			id := placement.Replica{Node: node}.ID()
			view.Nodes = append(view.Nodes, overview.Node{ID: node, Status: overview.Up})
			report.Conf.Voters = append(report.Conf.Voters, id)
			report.Progress[id] = placement.Progress{Match: 9, Active: node != 3 || answers}
		}
		report.Leader = report.Conf.Voters[0]
		view.Shards = []overview.Shard{{ID: 1, Leader: 1, Replicas: reportedReplicas(report)}}
		if h := view.Health(); h.Survives != want || h.Degraded == answers {
			t.Errorf("node 3 answers: %t; %s", answers, h.Sentence)
		}
	}
}
