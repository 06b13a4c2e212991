package node

import (
	"cmp"
	"runtime"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/gateway/overview"
)

// standing is where a shard's replica on this node is, as of its last step.
type standing struct {
	leading       bool
	term, applied uint64
	takenIn       uint64 // index up to which all its sends were taken in
	ahead         int64  // of journal time over the clock, in microseconds
	proposed      uint64 // index of the last entry proposed
}

// clusterView tells the gateway of the cluster. It reads what the runners last reported and holds nobody up.
type clusterView struct {
	node    *Node
	options ClusterOptions
	api     string // HOST:PORT by which clients reach this node
	version string
	started time.Time
}

func newClusterView(n *Node, o *ProcessOptions, listens string) *clusterView {
	return &clusterView{node: n, options: o.Cluster, api: cmp.Or(o.Cluster.AdvertiseAPI, listens), version: o.Version, started: n.opts.Now()}
}

var _ gateway.Cluster = (*clusterView)(nil)

// View implements [gateway.Cluster].
func (v *clusterView) View() *overview.View {
	if v.node.cluster != nil {
		return v.several()
	}
	const alone = 1 // a node on its own has all replicas that there are
	id := v.node.store.Identity()
	view := &overview.View{Name: cmp.Or(v.options.Name, "granary"), Self: id.NodeID, ReplicationFactor: alone}
	view.ClusterVersion = v.node.clusterVersion()
	view.Nodes = []overview.Node{{
		ID: id.NodeID, Name: v.options.NodeName, API: v.api, Zone: v.options.Zone, Version: v.version, GoArch: runtime.GOARCH,
		Status: overview.Up, Since: v.started, Load: v.node.load(),
	}}
	for _, r := range v.node.runners() {
		s, _ := r.stands()
		why := v.node.unavailable(r.id)
		first, last := v.node.Table().Range(r.id)
		shard := overview.Shard{ID: r.id, First: first, Last: last, Term: s.term, Applied: s.applied, Unavailable: why,
			Replicas: []overview.Replica{{Node: id.NodeID, ID: id.NodeID, Role: overview.Voter, Match: s.applied}}}
		if s.leading {
			shard.Leader, shard.Load = id.NodeID, v.node.meter.shard(r.id)
		}
		view.Shards = append(view.Shards, shard)
	}
	return view
}

// Leaders implements [gateway.Cluster].
func (v *clusterView) Leaders() []overview.Leader {
	if v.node.cluster != nil {
		return v.leaders()
	}
	self := v.node.store.Identity().NodeID
	table := make([]overview.Leader, len(v.node.runners()))
	for i, r := range v.node.runners() {
		first, last := v.node.Table().Range(r.id)
		table[i] = overview.Leader{Shard: r.id, First: first, Last: last}
		if s, _ := r.stands(); s.leading {
			table[i].Node, table[i].Term, table[i].API = self, s.term, v.api
		}
	}
	return table
}

// stands is where the replica is, and why the shard answers nothing; empty if it does.
func (r *runner) stands() (s standing, unavailable string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s = r.standing
	switch {
	case r.err != nil:
		s.leading = false
		return s, "its journal is corrupt: " + r.err.Error()
	case r.unfit != nil:
		s.leading = false
		return s, r.unfit.Error()
	}
	return s, ""
}

// load is what this node does and holds.
func (n *Node) load() *overview.Load {
	s := n.Stats()
	l := &overview.Load{Turns: s.Turns, ResidentGrains: uint64(s.Resident), ResidentBytes: uint64(s.Bytes), DiskBytes: n.store.Metrics().DiskSpaceUsage()}
	l.SuspendedGrains = uint64(s.Suspended)
	for _, r := range n.runners() {
		if at, _ := r.stands(); at.leading {
			l.JournalAhead = max(l.JournalAhead, time.Duration(at.ahead)*time.Microsecond)
		}
	}
	m := n.meter.latest.Load()
	l.CPU, l.Queue, l.Work, l.MemoryBytes, l.MemoryLimit = m.cpu, m.queue, m.work, m.memory, n.meter.limit
	l.DiskFree, l.DiskTotal, l.DiskReserve = n.store.Space()
	if err := routing.Takes(n.store); err != nil {
		l.Refuses = err.Error()
	}
	return l
}
