package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/analyze/decisionmetrics"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/cluster/telemetry/metrics"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

var _ routing.Router = (*Node)(nil)

// Router takes requests for all shards of the cluster. The node itself serves only those that it leads.
func (n *Node) Router() routing.Router {
	if n.cluster == nil {
		return n
	}
	return n.cluster.endpoint.Router
}

// Table implements [routing.Router].
func (n *Node) Table() routing.Table { return n.engine.Table() }

// Publish implements [routing.Router].
func (n *Node) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	return n.engine.Publish(ctx, shard, b, wait)
}

// GiveUp implements [routing.Router].
func (n *Node) GiveUp(shard uint64, b *actors.Batch) { n.engine.GiveUp(shard, b) }

// Read implements [routing.Router].
func (n *Node) Read(shard uint64, r *actors.Read) error { return n.engine.Read(shard, r) }

// Settle implements [routing.Router].
func (n *Node) Settle(shard uint64, in *actors.Settle) error { return n.engine.Settle(shard, in) }

// GiveUpRead implements [routing.Router].
func (n *Node) GiveUpRead(shard uint64, r *actors.Read) { n.engine.GiveUpRead(shard, r) }

// Entries implements [routing.Router].
func (n *Node) Entries(ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	return n.engine.Entries(ctx, shard, after, upto, maxBytes)
}

// Split moves the upper half of a shard's hashes to a new shard while it serves, and returns once that has a leader.
func (n *Node) Split(ctx context.Context, shard uint64) (uint64, error) {
	return n.admin.Split(ctx, shard)
}

// Stats are counters of the whole node.
type Stats struct {
	actors.Stats
	// OpenDeadLetters that nobody retried or dropped.
	OpenDeadLetters int
	// Resident grains and their estimated bytes.
	Resident int
	Bytes    int64
	// Suspended grains, whose state cannot be rebuilt from the journal.
	Suspended int
	// Asking are those who wait for a deferred reply.
	Asking int
	// Abandoned are the turns that ran longer than they may.
	Abandoned uint64
	// Quarantined shards, and Unfit ones, which do not lead because this binary lacks logic that their journal needs.
	Quarantined, Unfit int
}

// Stats sums up the counters of all shards, as of their last step.
func (n *Node) Stats() Stats { return Stats(n.engine.Stats()) }

// Store of the node, for its metrics.
func (n *Node) Store() *persistence.Store { return n.store }

// Collector of the node's metrics.
func (n *Node) Collector() prometheus.Collector {
	all := metrics.Collectors{n.meter, n.engine.Admission, metrics.Archiver{Archiver: n.engine.Archiver},
		metrics.Risks{View: n.admin.View},
		decisionmetrics.Collector{Counter: &n.decisions,
			Apps: apps.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{}).Registry}}
	if n.tuner != nil {
		all = append(all, n.tuner)
	}
	if c := n.cluster; c != nil {
		all = append(all, c.net.Links.Collector(),
			metrics.Cluster{Engine: n.engine, Network: c.net, Router: c.endpoint.Router, Transfers: &c.control.Transfers,
				Degraded: c.control.Health.Degraded})
	}
	return all
}
