package placement

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

func applyNext(s *State, c *metav1.Command) metav1.Outcome {
	c.Id = binary.BigEndian.AppendUint64(make([]byte, 8), uint64(len(s.results)))
	return s.apply(1, c).Outcome
}

func registerNext(s *State) {
	name := fmt.Sprintf("%016d", len(s.table.nodes))
	info := &metav1.NodeInfo{StoreId: []byte(name), Name: name, Goarch: "amd64"}
	c := &metav1.Command{What: &metav1.Command_RegisterNode{RegisterNode: &metav1.RegisterNode{Node: info}}}
	if len(s.table.nodes) == 0 {
		c.What = &metav1.Command_Birth{Birth: &metav1.Birth{
			ClusterId: 1, ClusterName: "c", Shards: 1, ReplicationFactor: 3, First: info, BootstrapVoters: 3}}
	}
	applyNext(s, c)
}

func TestVersionsFollowTheSlowestMember(t *testing.T) {
	cart := func(cluster, version uint32) Versions {
		v := Versions{Cluster: cluster, Kinds: map[string]uint32{}}
		if version != 0 {
			v.Kinds["cart"] = version
		}
		return v
	}
	s := NewState(nil)
	registerNext(s)
	registerNext(s)
	for _, step := range []struct {
		name       string
		a, b, want Versions
	}{
		{"a member reports nothing", cart(2, 1), Versions{}, Versions{}},
		{"a member lacks the kind", cart(2, 1), cart(2, 0), cart(2, 0)},
		{"one is upgraded", cart(3, 2), cart(2, 1), cart(2, 1)},
		{"both are upgraded", cart(3, 2), cart(3, 2), cart(3, 2)},
		{"one is rolled back", cart(3, 2), cart(3, 1), cart(3, 2)},
		{"the cluster version never falls", cart(2, 2), cart(2, 2), cart(3, 2)},
		{"the kind is retired", cart(3, 0), cart(3, 0), cart(3, 0)},
	} {
		supported := func(n *Node) Versions { return []Versions{step.a, step.b}[n.ID-1] }
		if next := NextVersions(s.table, supported); next != nil {
			applyNext(s, &metav1.Command{What: &metav1.Command_SetVersions{SetVersions: next}})
		}
		data, err := s.Encode()
		if err == nil {
			s, err = Decode(data)
		}
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(s.table.Active, step.want) || NextVersions(s.table, supported) != nil {
			t.Fatalf("%s: active %v, want %v and no further command", step.name, s.table.Active, step.want)
		}
	}
	next := NextVersions(s.table, func(*Node) Versions { return cart(4, 1) })
	registerNext(s)
	got := applyNext(s, &metav1.Command{What: &metav1.Command_SetVersions{SetVersions: next}})
	if got != metav1.Outcome_OUTCOME_OLD_VERSION {
		t.Errorf("activation decided before a node joined: %v", got)
	}
}

func TestBootstrapNeedsEveryGroup(t *testing.T) {
	for _, c := range [][3]int{{1, 3, 0}, {2, 3, 0}, {3, 1, 0}, {3, 3, 3}, {5, 3, 3}, {4, 5, 3}, {5, 5, 5}} {
		if got := BootstrapVoters(c[0], c[1]); got != c[2] {
			t.Errorf("%d nodes, factor %d: %d voters, want %d", c[0], c[1], got, c[2])
		}
	}
	s := NewState(nil)
	registerNext(s)
	full := &raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	for _, meta := range []*raftpb.ConfState{nil, {Voters: []uint64{1}, Learners: []uint64{2, 3}},
		{Voters: full.Voters, VotersOutgoing: []uint64{1}}, full} {
		if got := Bootstrapped(s.table, map[uint64]Report{1: {Conf: full}, MetaShard: {Conf: meta}}); got != (meta == full) {
			t.Errorf("meta group %v: bootstrapped is %v", meta, got)
		}
	}
}
