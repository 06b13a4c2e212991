package archiver

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/persistence/archive/layout"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// census is what the members report about some segments. Every manifest in it is committed, but may be stale.
type census struct {
	// nodes has all members. The inventory of one that did not respond has only a problem.
	nodes []*peerv1.Inventory
	// shards has the most advanced replica of each shard, and last is the highest shard known to exist.
	shards  map[uint64]*peerv1.ReplicaInventory
	last    uint64
	holders map[string][]uint64
	users   map[string][]*peerv1.ReplicaInventory // those of shards that list the segment
}

func (a *Archiver) census(ctx context.Context, names []string) *census {
	return a.ask(ctx, &peerv1.InventoryQuery{Names: names, Compaction: a.compacting()})
}

func (a *Archiver) ask(ctx context.Context, q *peerv1.InventoryQuery) *census {
	var nodes []*peerv1.Inventory
	for _, node := range a.members() {
		if node == a.cfg.Node {
			nodes = append(nodes, a.inventory(q))
		} else if response, err := a.cfg.Call(ctx, node, &peerv1.ArchiveRequest{Inventory: q}); err == nil {
			nodes = append(nodes, response.GetInventory())
		} else {
			problem := "does not respond: " + oneLine(err)
			nodes = append(nodes, &peerv1.Inventory{Storage: &granaryv1.NodeStorage{Node: node, Problem: problem}})
		}
	}
	return newCensus(uint64(a.cfg.Replicas.Table().Len()), nodes)
}

func newCensus(shards uint64, nodes []*peerv1.Inventory) *census {
	c := &census{nodes: nodes, last: shards, shards: map[uint64]*peerv1.ReplicaInventory{},
		holders: map[string][]uint64{}, users: map[string][]*peerv1.ReplicaInventory{}}
	for _, n := range nodes {
		for _, name := range n.GetHeld() {
			c.holders[name] = append(c.holders[name], n.GetStorage().GetNode())
		}
		for _, r := range n.GetReplicas() {
			shard := r.GetStorage().GetShard()
			c.last = max(c.last, shard, r.Child)
			if r.GetStorage().GetAppliedIndex() > c.shards[shard].GetStorage().GetAppliedIndex() {
				c.shards[shard] = r
			}
		}
	}
	for _, r := range c.shards {
		for _, name := range r.Listed {
			c.users[name] = append(c.users[name], r)
		}
	}
	return c
}

// complete reports whether every shard answered. A shard that is split off later inherits a manifest that is at least
// as new as its parent's answer.
func (c *census) complete() bool { return uint64(len(c.shards)) == c.last }

// decided reports whether the change that a segment was made for has either committed or become impossible. It does
// not depend on time, so a slow upload or a deposed leader is harmless.
func (c *census) decided(name string) bool {
	n, ok := layout.Parse(name)
	return ok && c.complete() && c.shards[n.Shard] != nil && c.shards[n.Shard].Version >= n.Version
}

// orphaned reports whether no manifest lists a segment, now or later.
func (c *census) orphaned(name string) bool { return c.decided(name) && len(c.users[name]) == 0 }

// heldElsewhere reports whether enough voters of each shard that lists a segment hold it, not counting one node.
func (c *census) heldElsewhere(name string, self uint64, enough func([]uint64, func(uint64) bool) bool) bool {
	holds := func(node uint64) bool { return node != self && slices.Contains(c.holders[name], node) }
	return !slices.ContainsFunc(c.users[name], func(r *peerv1.ReplicaInventory) bool { return !enough(r.Voters, holds) })
}

func (a *Archiver) inventory(q *peerv1.InventoryQuery) *peerv1.Inventory {
	compaction := a.join(q.Compaction) // first, so that the manifests are no older than the progress
	out := &peerv1.Inventory{Storage: a.NodeStorage(), Compaction: compaction.joined, Compacted: compaction.finished}
	asked := map[string]bool{}
	for _, name := range q.Names {
		asked[name] = true
		if state := a.copyOf(name); state == held || state == unavailable { // an outage must not hold up moves
			out.Held = append(out.Held, name)
		}
	}
	for _, h := range a.histories() {
		r := &peerv1.ReplicaInventory{Storage: a.shardStorage(h), Version: h.Version, Child: h.Child,
			Voters:    nodesOf(slices.Concat(h.Conf.GetVoters(), h.Conf.GetVotersOutgoing())),
			Compacted: compaction.shards[h.Shard]}
		for _, s := range h.Segments {
			if asked[s.Name] {
				r.Listed = append(r.Listed, s.Name)
			}
		}
		out.Replicas = append(out.Replicas, r)
	}
	return out
}
