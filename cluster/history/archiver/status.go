package archiver

import (
	"context"

	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/persistence/archive/layout"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxCountedErasures bounds the cost of a report.
const maxCountedErasures = 10_000

// Storage describes all shards and members.
func (a *Archiver) Storage(ctx context.Context) *granaryv1.GetStorageResponse {
	c, out := a.census(ctx, nil), &granaryv1.GetStorageResponse{}
	for shard := range c.last {
		if r := c.shards[shard+1]; r != nil {
			r.Storage.LostSegments = c.lostSegments(r)
			out.Shards = append(out.Shards, r.Storage)
		}
	}
	for _, n := range c.nodes {
		out.Nodes = append(out.Nodes, n.GetStorage())
	}
	return out
}

// NodeStorage describes this node.
func (a *Archiver) NodeStorage() *granaryv1.NodeStorage {
	out := &granaryv1.NodeStorage{Node: a.cfg.Node, StoreBytes: a.cfg.Store.RecentMetrics().DiskSpaceUsage(),
		Problem: a.Problem(), PendingColumns: uint64(len(a.pendingColumns()))}
	if a.cfg.Shared != nil {
		out.Archive = a.cfg.Shared.String()
	}
	histories, seen := a.histories(), map[string]bool{}
	a.mu.Lock()
	defer a.mu.Unlock()
	out.Compaction = a.compaction.phase
	for _, h := range histories {
		for _, s := range h.Segments {
			switch {
			case seen[s.Name]: // in both halves of a split
			case a.copies[s.Name] == missing:
				out.MissingSegments++
			case layout.IsLocal(s.Name):
				out.SegmentBytes += uint64(s.Size)
				out.ColumnBytes += uint64(a.columns[s.Name].size)
			}
			seen[s.Name] = true
		}
	}
	return out
}

// LedShards describes the shards that this node leads.
func (a *Archiver) LedShards() (all []*granaryv1.ShardStorage) {
	for _, h := range a.histories() {
		if h.Leading {
			all = append(all, a.shardStorage(h))
		}
	}
	return all
}

// LocalBytes returns the size of the segments that move with a replica of a shard.
func (a *Archiver) LocalBytes(shard uint64) uint64 {
	h, _ := a.cfg.Replicas.Get(shard).History()
	local, _ := sizes(h)
	return local
}

func (a *Archiver) shardStorage(h replica.History) *granaryv1.ShardStorage {
	out := &granaryv1.ShardStorage{Shard: h.Shard, Floor: h.Floor, AppliedIndex: h.Applied, LogBytes: h.UnsealedBytes,
		Segments: uint64(len(h.Segments))}
	// Retention reports the error.
	out.DeferredErasures, out.PendingErasures, _ = a.cfg.Store.CountErasures(h.Shard, h.ErasedIntact(), maxCountedErasures)
	for _, s := range a.lostAmong(h.Segments) {
		out.LostSegments = append(out.LostSegments, a.describeLost(s))
	}
	for _, s := range h.Abandoned() {
		out.AbandonedSegments = append(out.AbandonedSegments, a.describeLost(s))
	}
	out.LocalBytes, out.ArchiveBytes = sizes(h)
	return out
}

func sizes(h replica.History) (local, shared uint64) {
	for _, s := range h.Segments {
		if layout.IsLocal(s.Name) {
			local += uint64(s.Size)
		} else {
			shared += uint64(s.Size)
		}
	}
	return local, shared
}
