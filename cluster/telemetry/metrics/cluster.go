package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing/remote"
)

// Cluster collects the metrics of a cluster member.
type Cluster struct {
	Engine    *engine.Engine
	Network   *peer.Network
	Router    *remote.Router
	Transfers *atomic.Uint64
	// Degraded returns why the node should not lead, or "".
	Degraded func() string
}

func clusterDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("granary_"+name, help, labels, nil)
}

var (
	forwardedDesc     = clusterDesc("router_forwarded_total", "Requests forwarded to shard leaders on other nodes.")
	forwardedSizeDesc = clusterDesc("router_forwarded_bytes_total", "Bytes of requests forwarded to other nodes.")
	resentDesc        = clusterDesc("router_resent_total", "Forwarded requests that were resent.")
	forwardFailDesc   = clusterDesc("router_failed_total", "Forwarded requests that failed, by reason.", "reason")
	underWayDesc      = clusterDesc("router_requests",
		"Forwarded requests that are in flight or waiting for a shard leader.", "state")
	servedDesc     = clusterDesc("router_served_total", "Requests received from other nodes.")
	servedSizeDesc = clusterDesc("router_served_bytes_total", "Bytes of requests received from other nodes.")
	notLeaderDesc  = clusterDesc("router_not_leader_total",
		"Requests received from other nodes for shards that this node does not lead.")
	groupsLedDesc    = clusterDesc("groups_led", "Raft groups that this node leads, including the meta group.")
	groupsKnownDesc  = clusterDesc("groups_with_leader", "Raft groups with a replica on this node and a known leader.")
	leaderChangeDesc = clusterDesc("leader_changes_total",
		"Leader changes in Raft groups with a replica on this node.")
	handOverDesc   = clusterDesc("hand_overs_total", "Leadership transfers started by this node.")
	confChangeDesc = clusterDesc("configuration_changes_total", "Raft configuration changes applied by this node.")
	lagDesc        = clusterDesc("replication_lag_entries",
		"Largest follower lag, in entries, across the Raft groups that this node leads.")
	raftDroppedDesc = clusterDesc("raft_dropped_total",
		"Raft messages dropped because too many from their sender were queued for the commit loop. Raft resends them.")
	clockDesc = clusterDesc("clock_offset_seconds",
		"Offset of the majority's clocks from this node's, excluding measurement uncertainty. "+
			"Positive if they are ahead.")
	degradedDesc = clusterDesc("node_degraded", "1 while this node is unfit to lead, as when it is slow.")
	membersDesc  = clusterDesc("members", "Nodes known to gossip, by status.", "status")

	clusterDescs = []*prometheus.Desc{forwardedDesc, forwardedSizeDesc, resentDesc, forwardFailDesc, underWayDesc,
		servedDesc, servedSizeDesc, notLeaderDesc, groupsLedDesc, groupsKnownDesc, leaderChangeDesc, handOverDesc,
		confChangeDesc, lagDesc, raftDroppedDesc, clockDesc, degradedDesc, membersDesc}
)

// Describe implements [prometheus.Collector].
func (c Cluster) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range clusterDescs {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (c Cluster) Collect(ch chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge := func(d *prometheus.Desc, v int, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
	}
	s := c.Router.Stats()
	counter(forwardedDesc, s.Forwarded)
	counter(forwardedSizeDesc, s.Bytes)
	counter(resentDesc, s.Resent)
	for outcome, n := range s.Failed {
		if n > 0 {
			counter(forwardFailDesc, n, actors.Outcome(outcome).String())
		}
	}
	gauge(underWayDesc, s.UnderWay, "sent")
	gauge(underWayDesc, s.HeldUp, "held")
	counter(servedDesc, s.Served)
	counter(servedSizeDesc, s.ServedBytes)
	counter(notLeaderDesc, s.NotLeader)
	g := c.Engine.Directory.Groups()
	gauge(groupsLedDesc, len(g.Led))
	gauge(groupsKnownDesc, len(g.Leaders))
	counter(leaderChangeDesc, c.Engine.Scheduler.LeaderChanges.Load())
	counter(handOverDesc, c.Transfers.Load())
	counter(confChangeDesc, c.Engine.Scheduler.ConfChanges.Load())
	gauge(lagDesc, int(lagOf(g)))
	ch <- prometheus.MustNewConstMetric(clockDesc, prometheus.GaugeValue, c.Network.ClockOffset().Seconds())
	gauge(degradedDesc, int(one(c.Degraded() != "")))
	counter(raftDroppedDesc, c.Engine.Dropped.Load())
	members := map[string]int{"alive": 0}
	for _, m := range c.Network.Members.Members() {
		members[m.Status.String()]++
	}
	for status, n := range members {
		gauge(membersDesc, n, status)
	}
}

// lagOf returns the largest follower lag.
func lagOf(g *multiraft.View) (most uint64) {
	for _, l := range g.Led {
		for id, p := range l.Progress {
			if id != l.Self && placement.NodeOf(id) != 0 {
				most = max(most, l.Last-min(p.Match, l.Last))
			}
		}
	}
	return most
}
