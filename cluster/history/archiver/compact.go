package archiver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/cluster/replication/replica"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// ErrUnknownCompaction is an error of [Archiver.Compact].
var ErrUnknownCompaction = errors.New("no compaction has this id; use 0 to start one")

// compaction is a node's part in a forced compaction. There is no coordinator: the id spreads with every census, and
// a higher one supersedes it.
//
// Leaders make two passes, under an even id and then the next odd one. The second erases what the first passed between
// the halves of splits, and seals the snapshots that retention needs as bases. Then every node frees its space.
type compaction struct {
	joined, finished uint64
	shards           map[uint64]uint64 // the last pass finished here as leader
	phase            string
}

// Compact starts a compaction if id is 0, and reports its progress.
func (a *Archiver) Compact(ctx context.Context, id uint64) (*granaryv1.CompactStorageResponse, error) {
	newest := uint64(a.now())
	for _, n := range a.census(ctx, nil).nodes {
		newest = max(newest, n.GetCompaction())
	}
	if next := (newest | 1) + 1; id == 0 {
		id = next
	} else if id%2 != 0 || id > next {
		return nil, ErrUnknownCompaction
	}
	// The id also reaches nodes that have restarted or were away.
	c := a.ask(ctx, &peerv1.InventoryQuery{Compaction: id})
	out := &granaryv1.CompactStorageResponse{Id: id, Shards: uint32(c.last), ShardsDone: uint32(c.compacted(id))}
	for _, n := range c.nodes {
		if n.GetCompacted() < id {
			out.Pending = append(out.Pending, n.GetStorage())
		}
	}
	out.Done = len(out.Pending) == 0
	return out, nil
}

// compacted returns the number of shards that have finished a pass.
func (c *census) compacted(id uint64) uint64 {
	done := map[uint64]bool{}
	for _, n := range c.nodes {
		if n.GetCompacted() >= id {
			return c.last
		}
		for _, r := range n.GetReplicas() {
			if r.Compacted >= id {
				done[r.GetStorage().GetShard()] = true
			}
		}
	}
	return uint64(len(done))
}

// join takes part in a compaction unless a newer one is known, and returns the node's progress.
func (a *Archiver) join(id uint64) compaction {
	a.mu.Lock()
	defer a.mu.Unlock()
	if id > a.compaction.joined {
		a.compaction.joined, a.compaction.phase = id, fmt.Sprintf("sealing and rewriting (pass %d of 2)", id%2+1)
	}
	c := a.compaction
	c.shards = maps.Clone(c.shards)
	return c
}

// compacting returns the id of the running compaction, or 0.
func (a *Archiver) compacting() uint64 { return a.forced(0) }

// forced returns the id of the pass that a shard's leader still has to make, or 0.
func (a *Archiver) forced(shard uint64) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := &a.compaction; c.joined > max(c.finished, c.shards[shard]) {
		return c.joined
	}
	return 0
}

func (a *Archiver) shardCompacted(shard, id uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.compaction.shards[shard] = max(a.compaction.shards[shard], id)
}

// setPhase records the progress of a compaction. The empty phase finishes it.
func (a *Archiver) setPhase(id uint64, phase string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.compaction.joined == id {
		a.compaction.phase = phase
	}
	if phase == "" {
		a.compaction.finished = id
	}
}

// compact takes the next step of this node's part.
func (c *collector) compact(ctx context.Context, id uint64) error {
	if c.goalID != id {
		c.awaitLeaders(ctx, id)
		return nil
	}
	if c.setPhase(id, "waiting for replicas to truncate their logs"); !c.caughtUp() {
		return nil
	}
	c.setPhase(id, "writing columnar copies")
	if c.writeColumns(ctx) {
		return nil
	}
	c.setPhase(id, "deleting unused segments")
	if err := errors.Join(c.collectLocal(ctx, true), c.collectShared(ctx, true)); err != nil {
		return err
	}
	c.setPhase(id, "compacting the store")
	if err := c.purge(ctx, true); err != nil {
		return err
	}
	c.setPhase(id, "")
	return nil
}

func (c *collector) awaitLeaders(ctx context.Context, id uint64) {
	if !c.elapsed(c.polledAt, pollInterval) {
		return
	}
	all := c.census(ctx, nil)
	switch c.polledAt = c.now(); {
	case !all.complete() || all.compacted(id) < all.last:
	case id%2 == 0:
		c.join(id + 1)
	default:
		c.goal, c.goalID = all, id
		c.recheckColumns()
	}
}

// caughtUp reports whether every local replica has applied the rewrites and truncated its log. One that is
// quarantined or was removed has to be deleted first.
func (c *collector) caughtUp() bool {
	return !slices.ContainsFunc(c.cfg.Replicas.All(), func(r *replica.Replica) bool {
		h, _ := r.History()
		goal := c.goal.shards[r.Shard]
		return r.Status().ID != 0 && (h.Version < goal.GetVersion() || h.Truncated < goal.GetStorage().GetFloor())
	})
}
