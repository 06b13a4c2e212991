package overview

import "testing"

func TestNeedsVote(t *testing.T) {
	const stopping = 9
	for name, c := range map[string]struct {
		change func(v *View, r []Replica)
		want   bool
	}{
		"healthy":             {func(*View, []Replica) {}, false},
		"a peer is down":      {func(v *View, _ []Replica) { v.Nodes[1].Status = Down }, true},
		"a peer is stopping":  {func(v *View, r []Replica) { v.Nodes[1].ID, r[1].Node = stopping, stopping }, true},
		"a peer lags":         {func(_ *View, r []Replica) { r[1].Lag = MaxLag + 1 }, true},
		"a peer has no data":  {func(_ *View, r []Replica) { r[1].Waits = true }, true},
		"no quorum is left":   {func(v *View, _ []Replica) { v.Nodes[1].Status, v.Nodes[2].Status = Down, Down }, false},
		"the only voter":      {func(v *View, r []Replica) { v.Shards[0].Replicas = r[:1] }, false},
		"a learner":           {func(_ *View, r []Replica) { r[0].Role, r[1].Waits = Learner, true }, false},
		"only the meta group": {func(v *View, r []Replica) { v.Shards, v.MetaReplicas, r[1].Waits = nil, r, true }, true},
	} {
		v := &View{Shards: make([]Shard, 1)}
		for id := uint64(1); id <= 3; id++ {
			v.Nodes = append(v.Nodes, Node{ID: id, Status: Up})
			v.Shards[0].Replicas = append(v.Shards[0].Replicas, Replica{Node: id, ID: id, Role: Voter})
		}
		c.change(v, v.Shards[0].Replicas)
		if got := v.NeedsVote(1, func(node uint64) bool { return node != stopping }); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
