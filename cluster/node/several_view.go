package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/membership"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/gateway/overview"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// several is the view of a node of a cluster: the table says who belongs to it and where replicas should be, the reports of
// leaders where they are, and gossip who seems to be there.
func (v *clusterView) several() *overview.View {
	n, c := v.node, v.node.cluster
	t, now := c.table.Load(), n.now()
	view := &overview.View{ID: t.Cluster.ID, Name: t.Cluster.Name, Self: n.id, ReplicationFactor: t.Cluster.ReplicationFactor}
	view.ClusterVersion, view.PendingUpgrade = n.clusterVersion(), c.pendingUpgrade()
	gossip := map[uint64]membership.Member{}
	for _, m := range c.fellows() {
		gossip[m.Node] = m
	}
	for m := range t.Members() {
		node := overview.Node{ID: m.ID, Name: m.Name, API: m.Client, Peer: m.Peer, Gossip: m.Gossip, Zone: m.Zone, Version: m.Version, GoArch: t.Cluster.GOARCH, Epoch: m.Epoch,
			Status: overview.Down, Since: c.clusterTime(c.started), Drain: drainState(m.Drain)}
		if g, ok := gossip[m.ID]; ok {
			node.Since = c.clusterTime(g.Since)
			switch {
			case g.Self || g.Status == membership.Alive:
				node.Status = overview.Up
			case g.Status == membership.Suspect:
				node.Status = overview.Suspect
			}
		}
		if m.ID == n.id {
			node.Load = n.load()
		} else if l, ok := c.reports.loadOf(m.ID, now); ok {
			node.Load = overview.LoadOf(l)
		}
		if node.Ails = c.reports.ailment(now, m.ID); m.ID == n.id {
			node.Ails = n.ails.why()
		}
		view.Nodes = append(view.Nodes, node)
	}
	for s := range t.Shards() {
		view.Shards = append(view.Shards, v.shard(s, now))
	}
	return view
}

// shard is what is known of one shard.
func (v *clusterView) shard(s *placement.Shard, now int64) overview.Shard {
	c := v.node.cluster
	out := overview.Shard{ID: s.ID, Version: s.Version, WishedLeader: s.Preferred}
	out.First, out.Last = v.node.Table().Range(s.ID)
	out.Leader, out.Term, _ = c.leading(s.ID)
	r, ok := c.reports.of(s.ID, now)
	if out.Leader == v.node.id {
		out.Load, out.Unavailable = v.node.meter.shard(s.ID), v.node.unavailable(s.ID)
	} else if ok && placement.NodeOf(r.Leader) == out.Leader {
		out.Unavailable = r.raw.GetUnavailable()
		if l := r.raw.GetLoad(); l != nil {
			out.Load = overview.ShardLoadOf(l)
		}
	}
	if !ok {
		out.Unreported = true
		for _, w := range s.Replicas {
			out.Replicas = append(out.Replicas, overview.Replica{Node: w.Node, ID: w.ID(), Role: role(w.Voter)})
		}
		return out
	}
	out.Applied = r.Applied
	if len(r.Conf.GetVotersOutgoing()) > 0 {
		out.Quorums = [][]uint64{r.Conf.GetVoters(), r.Conf.GetVotersOutgoing()}
	}
	copied := func(id uint64) bool { // an image is on its way to it
		return slices.ContainsFunc(r.raw.GetReplicas(), func(p *peerv1.ReplicaReport) bool { return p.GetReplica() == id && p.GetImageTotal() > 0 })
	}
	add := func(ids []uint64, as overview.Role) {
		for _, id := range ids {
			if slices.ContainsFunc(out.Replicas, func(o overview.Replica) bool { return o.ID == id }) {
				continue
			}
			p := r.Progress[id]
			if id == r.Leader {
				p.Match = r.Last
			}
			replica := overview.Replica{Node: placement.NodeOf(id), ID: id, Role: as, Match: p.Match, Lag: r.Last - min(p.Match, r.Last),
				Waits: id != r.Leader && (p.Match == 0 || copied(id))}
			if p.Active && id != r.Leader {
				replica.LastHeard = time.UnixMicro(r.At)
			}
			out.Replicas = append(out.Replicas, replica)
		}
	}
	add(r.Conf.GetVoters(), overview.Voter)
	add(r.Conf.GetVotersOutgoing(), overview.Voter)
	add(r.Conf.GetLearners(), overview.Learner)
	add(r.Conf.GetLearnersNext(), overview.Learner)
	slices.SortFunc(out.Replicas, func(a, b overview.Replica) int { return cmp.Compare(a.ID, b.ID) })
	if placement.Agrees(s, r.Conf) {
		return out
	}
	for _, w := range s.Replicas {
		out.Wish = append(out.Wish, overview.Wished{Node: w.Node, Role: role(w.Voter)})
		if slices.Contains(r.Conf.GetVoters(), w.ID()) {
			continue
		}
		m := overview.Move{Node: w.Node, What: "waiting to be added"}
		for _, p := range r.raw.GetReplicas() {
			if p.GetReplica() == w.ID() {
				if m.What, m.BytesDone, m.BytesTotal = "catching up", p.GetImageBytes(), p.GetImageTotal(); m.BytesTotal > 0 {
					m.What = "receiving a Raft snapshot"
				}
			}
		}
		out.Moves = append(out.Moves, m)
	}
	return out
}

func role(voter bool) overview.Role {
	if voter {
		return overview.Voter
	}
	return overview.Learner
}

// leaders are the leaders of all shards with their addresses.
func (v *clusterView) leaders() []overview.Leader {
	c := v.node.cluster
	t := c.table.Load()
	all := make([]overview.Leader, t.Len())
	for i := range all {
		all[i].Shard = uint64(i + 1)
		all[i].First, all[i].Last = v.node.Table().Range(all[i].Shard)
		node, term, ok := c.leading(all[i].Shard)
		if m := t.Member(node); ok && m != nil {
			all[i].Node, all[i].Term, all[i].API = node, term, m.Client
		}
	}
	return all
}
