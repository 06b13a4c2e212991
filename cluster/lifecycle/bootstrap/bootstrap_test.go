package bootstrap

import (
	"errors"
	"testing"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestClusterOfSeeds(t *testing.T) {
	const own, other = 7, 9
	self := membership.Member{Self: true, Address: "s", Cluster: own, Status: membership.Alive}
	at := func(address string, cluster uint64, s membership.Status) membership.Member {
		return membership.Member{Address: address, Cluster: cluster, Status: s}
	}
	seeds := []string{"a", "b", "s"}
	for i, test := range []struct {
		want    uint64
		members []membership.Member
	}{
		{other, []membership.Member{self, at("a", other, membership.Alive), at("b", other, membership.Alive)}},
		{0, []membership.Member{self}},
		{0, []membership.Member{self, at("a", other, membership.Alive)}},
		{0, []membership.Member{self, at("a", other, membership.Alive), at("b", other, membership.Suspect)}},
		{0, []membership.Member{self, at("a", other, membership.Alive), at("b", other, membership.Dead)}},
		{0, []membership.Member{self, at("a", other, membership.Alive), at("b", 0, membership.Alive)}},
		{0, []membership.Member{self, at("a", other, membership.Alive), at("c", other, membership.Alive)}},
		{0, []membership.Member{self, at("a", other, membership.Alive), at("b", own, membership.Alive)}},
		{0, []membership.Member{self, at("a", other, membership.Alive), at("b", other, membership.Alive),
			at("c", own, membership.Dead)}},
	} {
		if got := clusterOfSeeds(own, seeds, test.members); got != test.want {
			t.Errorf("%d: %d, want %d", i, got, test.want)
		}
	}
	if got := clusterOfSeeds(own, []string{"s"}, []membership.Member{self}); got != 0 {
		t.Errorf("its own address alone: %d", got)
	}
}

func TestStaleReportDoesNotEndTheRebuild(t *testing.T) {
	nodes := []*granaryv1.Node{{Id: 1, Status: granaryv1.NodeStatus_NODE_STATUS_DOWN}}
	shards := []*granaryv1.Shard{{Id: 1, AppliedIndex: 5,
		Replicas: []*granaryv1.Replica{{Node: 1, Role: granaryv1.ReplicaRole_REPLICA_ROLE_VOTER}}}}
	if err := replaceable(1, nodes, shards); !errors.Is(err, errNoRebuild) {
		t.Errorf("the only voter: %v", err)
	}
	shards[0].Wish = []*granaryv1.WishedReplica{{Node: 1}, {Node: 2}, {Node: 3}}
	if err := replaceable(1, nodes, shards); err == nil || errors.Is(err, errNoRebuild) {
		t.Errorf("more voters are desired: %v", err)
	}
}

func TestPermanentRefusals(t *testing.T) {
	for outcome, want := range map[metav1.Outcome]bool{metav1.Outcome_OUTCOME_NOT_BORN: false,
		metav1.Outcome_OUTCOME_NAME_TAKEN: false, metav1.Outcome_OUTCOME_NODE_REMOVED: true} {
		far := &transport.Refusal{Reason: reasonRefused, Metadata: map[string]string{"outcome": outcome.String()}}
		here, there := permanent(&placement.Refused{Outcome: outcome}, false), permanent(far, false)
		if here != want || there != want {
			t.Errorf("%v ends the node: %t, and where another node says it: %t", outcome, here, there)
		}
	}
}
