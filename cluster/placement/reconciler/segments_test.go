package reconciler

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

type holders []uint64

func (h holders) Complete(_, node uint64) bool { return slices.Contains(h, node) }
func (holders) Released() bool                 { return false }

func TestVoterChangesWaitForSegments(t *testing.T) {
	g := &multiraft.Group{Shard: 1}
	g.Conf = &raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	for _, tc := range []struct {
		change string // add a learner, add a voter, remove
		have   holders
		want   bool
	}{
		{"l4", nil, true},
		{"v4 r1", holders{1, 2, 3}, false},
		{"v4 r1", holders{1, 4}, false},
		{"v4 r1", holders{2, 4}, true},
		{"r1", holders{1, 2}, false},
		{"l1 r2", holders{1, 2}, false},
		{"l1 r2", holders{3}, true},
	} {
		changes, err := raftpb.ConfChangesFromString(tc.change)
		if err != nil {
			t.Fatal(err)
		}
		if got := keepsSegments(tc.have, g, &raftpb.ConfChangeV2{Changes: changes}); got != tc.want {
			t.Errorf("%s with segments on %v: allowed = %t", tc.change, tc.have, got)
		}
	}
}
