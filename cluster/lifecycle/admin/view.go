package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
)

// View combines the desired placement, the leaders' reports and gossip.
func (c *Cluster) View() *overview.View {
	t := c.dir.Placement()
	view := &overview.View{ID: t.Cluster.ID, Name: t.Cluster.Name, Self: c.engine.Node, Nodes: c.nodes(t),
		ReplicationFactor: t.Cluster.ReplicationFactor, ClusterVersion: c.versions.Cluster(),
		PendingUpgrade: strings.Join(c.versions.Inactive(), ", "), UpgradeHeld: c.versions.Held(),
		LeaderZones: slices.Clone(t.LeaderZones), LastBackup: backupTime(t.LastBackup)}
	if r, fresh := c.dir.ShardReport(placement.MetaShard); fresh {
		view.MetaReplicas = reportedReplicas(r)
	}
	for s := range t.Shards() {
		view.Shards = append(view.Shards, c.shard(s, view.Nodes))
	}
	return view
}

func (c *Cluster) nodes(t *placement.Table) (all []overview.Node) {
	gossip := map[uint64]membership.Member{}
	for _, m := range c.net.Seen() {
		gossip[m.Node] = m
	}
	links := c.net.LinkView()
	for m := range t.Members() {
		n := overview.Node{ID: m.ID, Name: m.Name, API: m.Client, Peer: m.Peer, Gossip: m.Gossip, Zone: m.Zone,
			GoArch: t.Cluster.GOARCH, Epoch: m.Epoch, Drain: drainState(m.Drain), Cordoned: m.Cordoned,
			Status: overview.Down, Since: c.net.ClusterTime(c.net.Started), Ails: c.dir.Degraded(m.ID),
			Version: m.Version}
		if g, ok := gossip[m.ID]; ok {
			if n.Since = c.net.ClusterTime(g.Since); g.Self || g.Status == membership.Alive {
				n.Status = overview.Up
			} else if g.Status == membership.Suspect {
				n.Status = overview.Suspect
			}
		}
		if m.ID == c.engine.Node {
			n.Load, n.Tuning, n.Ails = c.meter.Load(), c.meter.Tuning(), c.health.Degraded()
		} else if l, ok := c.dir.NodeLoad(m.ID); ok {
			n.Load, n.Tuning = overview.LoadOf(l), c.dir.NodeTuning(m.ID)
		}
		n.BadLinks, n.Slow = c.net.LinkProblem(links, m.ID), leadership.IsSlow(n.Ails)
		all = append(all, n)
	}
	return all
}

func (c *Cluster) shard(desired *placement.Shard, nodes []overview.Node) overview.Shard {
	out := overview.Shard{ID: desired.ID, Version: desired.Version, WishedLeader: desired.Preferred}
	out.First, out.Last = c.engine.Table().Range(out.ID)
	out.Leader, out.Term, _ = c.dir.LeaderTerm(out.ID)
	r, fresh := c.dir.ShardReport(out.ID)
	// A learner never campaigns, so it would name a dead leader for ever. One that only gossip has lost still leads.
	up := slices.ContainsFunc(nodes, func(n overview.Node) bool { return n.ID == out.Leader && n.Status == overview.Up })
	if !up && (!fresh || !c.net.Linked(out.Leader)) {
		out.Leader = 0
	}
	if out.Leader == c.engine.Node {
		out.Load, out.Unavailable = c.meter.Shard(out.ID), c.engine.Unavailable(out.ID)
	} else if fresh && placement.NodeOf(r.Leader) == out.Leader {
		if out.Unavailable = r.Raw.GetUnavailable(); r.Raw.GetLoad() != nil {
			out.Load = overview.ShardLoadOf(r.Raw.GetLoad())
		}
	}
	if out.Unreported = !fresh; out.Unreported {
		for _, w := range desired.Replicas {
			out.Replicas = append(out.Replicas, overview.Replica{Node: w.Node, ID: w.ID(), Role: role(w.Voter)})
		}
		return out
	}
	out.Applied, out.Replicas = r.Applied, reportedReplicas(r)
	if len(r.Conf.GetVotersOutgoing()) > 0 {
		out.Quorums = [][]uint64{r.Conf.GetVoters(), r.Conf.GetVotersOutgoing()}
	}
	if !placement.Agrees(desired, r.Conf) {
		for _, w := range desired.Replicas {
			out.Wish = append(out.Wish, overview.Wished{Node: w.Node, Role: role(w.Voter)})
			if !slices.Contains(r.Conf.GetVoters(), w.ID()) {
				out.Moves = append(out.Moves, moveProgress(r, w.ID()))
			}
		}
	}
	return out
}

func reportedReplicas(r directory.Report) (all []overview.Replica) {
	voters := slices.Concat(r.Conf.GetVoters(), r.Conf.GetVotersOutgoing())
	for _, id := range slices.Compact(slices.Sorted(slices.Values(multiraft.Members(r.Conf)))) {
		out := overview.Replica{Node: placement.NodeOf(id), ID: id, Role: role(slices.Contains(voters, id)), Match: r.Last}
		if p := r.Progress[id]; id != r.Leader {
			out.Match, out.Lag = p.Match, r.Last-min(p.Match, r.Last)
			// Gossip reports a restarted node as up before its leaders reach it, and its old Match still looks good.
			out.Waits = !p.Active || p.Match == 0 || moveProgress(r, id).BytesTotal > 0
			if p.Active {
				out.LastHeard = time.UnixMicro(r.At)
			}
		}
		all = append(all, out)
	}
	return all
}

func moveProgress(r directory.Report, id uint64) overview.Move {
	m := overview.Move{Node: placement.NodeOf(id), What: "waiting to be added"}
	for _, p := range r.Raw.GetReplicas() {
		if p.GetReplica() == id {
			if m.What, m.BytesDone, m.BytesTotal = "catching up", p.GetImageBytes(), p.GetImageTotal(); m.BytesTotal > 0 {
				m.What = "receiving a Raft snapshot"
			}
		}
	}
	return m
}

func role(voter bool) overview.Role {
	if voter {
		return overview.Voter
	}
	return overview.Learner
}

// Leaders returns the routing table with the leaders' addresses.
func (c *Cluster) Leaders() []overview.Leader {
	t, all := c.dir.Placement(), ranges(c.engine.Table())
	for i := range all {
		if node, term, ok := c.dir.LeaderTerm(all[i].Shard); ok && t.Member(node) != nil {
			all[i].Node, all[i].Term, all[i].API = node, term, t.Member(node).Client
		}
	}
	return all
}

func ranges(routes routing.Table) []overview.Leader {
	all := make([]overview.Leader, routes.Len())
	for i := range all {
		all[i].Shard = uint64(i + 1)
		all[i].First, all[i].Last = routes.Range(all[i].Shard)
	}
	return all
}
