package gateway

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway/api/history"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Cluster tells the gateway of the cluster that its node is part of; of a node on its own, of itself. The methods may be
// called from any goroutine. What they return is the caller's.
type Cluster interface {
	// View is what the node knows of all nodes and shards at this moment.
	View() *overview.View
	// Leaders are the leaders of all shards, in the order of the shards. It is asked often, by every client that follows the
	// table.
	Leaders() []overview.Leader
	// HotGrains are the grains that run most turns in the whole cluster, at most limit, the hottest first; and the nodes that
	// did not say what is hot there.
	HotGrains(ctx context.Context, limit int) (grains []overview.HotGrain, silent []uint64)
	// Drain begins the drain of a node, which is named by its id or its name, or takes it back. Its errors are of
	// [answer.Refusal].
	Drain(ctx context.Context, node string, force, cancel bool) (overview.Drain, error)
	// Split gives half of a shard's grains to a new shard, and returns that. Its errors are of [answer.Refusal].
	Split(ctx context.Context, shard uint64) (uint64, error)
	// Move lets a replica of a shard go from one node to another, each named by its id or its name. Its errors are of
	// [answer.Refusal].
	Move(ctx context.Context, shard uint64, from, to string) (overview.Moved, error)
	// Plan is what would be changed now, and what was changed last.
	Plan() overview.Plan
}

// Storage is implemented by a [Cluster] that seals its history.
type Storage interface {
	// Storage describes all shards and nodes.
	Storage(ctx context.Context) *v1.GetStorageResponse
	// Compact starts a compaction if id is 0, and reports its progress. Its errors are of [answer.Refusal].
	Compact(ctx context.Context, id uint64) (*v1.CompactStorageResponse, error)
}

// Exporter reads this node's replicas for BackupService. Each method passes its responses to send.
type Exporter = history.Exporter

// SetExporter enables BackupService. Call it before [Gateway.Attach].
func (g *Gateway) SetExporter(e Exporter) { g.exporter = e }

// Connectors exchange messages with external systems. Only granary.Main provides an implementation, so that this
// package imports none of their client libraries.
type Connectors interface {
	prometheus.Collector
	// Check returns an error if the node may not deliver to a subscription's destination.
	Check(*pb.Subscription) error
	// Sources returns a unique name for each source.
	Sources() []string
	// RunSink and RunSource return when the context ends or an error occurs. The gateway restarts them.
	RunSink(context.Context, *broker.Broker, *pb.Subscription) error
	RunSource(ctx context.Context, b *broker.Broker, name string) error
}
