package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors/heat"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	hotTimeout = 2 * time.Second
	// maxHot is the most grains in a response to a peer.
	maxHot = 100
)

// localHotGrains covers the shards that this node leads, except those that do not answer in time.
func localHotGrains(ctx context.Context, e *engine.Engine, limit int) (all []overview.HotGrain) {
	ctx, cancel := context.WithTimeout(ctx, hotTimeout)
	defer cancel()
	pending := map[uint64]<-chan []heat.Grain{}
	for _, r := range e.All() {
		if r.Accepting() {
			pending[r.Shard] = r.Hottest(limit)
		}
	}
	for shard, result := range pending {
		select {
		case top := <-result:
			for _, g := range top {
				all = append(all, overview.HotGrain{Grain: g.Kind + "/" + g.Key, Shard: shard, Node: e.Node,
					AtLeast: g.AtLeast, AtMost: g.AtMost, Share: g.Share})
			}
		case <-ctx.Done():
		case <-e.Tasks.Done():
		}
	}
	return hottest(all, limit)
}

// hottest also drops duplicates, which occur when a shard has just changed its leader.
func hottest(all []overview.HotGrain, limit int) (top []overview.HotGrain) {
	slices.SortFunc(all, func(a, b overview.HotGrain) int {
		return cmp.Or(cmp.Compare(b.AtLeast, a.AtLeast), cmp.Compare(a.Grain, b.Grain), cmp.Compare(a.Node, b.Node))
	})
	seen := map[string]bool{}
	for _, g := range all {
		if len(top) < limit && !seen[g.Grain] {
			top, seen[g.Grain] = append(top, g), true
		}
	}
	return top
}

// HotGrains returns the cluster's busiest grains, and the members that did not answer.
func (c *Cluster) HotGrains(ctx context.Context, limit int) (all []overview.HotGrain, silent []uint64) {
	ctx, cancel := context.WithTimeout(ctx, hotTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for m := range c.dir.Placement().Members() {
		wg.Go(func() {
			some, ok := c.hotGrainsOf(ctx, m.ID, limit)
			mu.Lock()
			defer mu.Unlock()
			if all = append(all, some...); !ok {
				silent = append(silent, m.ID)
			}
		})
	}
	wg.Wait()
	slices.Sort(silent)
	return hottest(all, limit), silent
}

func (c *Cluster) hotGrainsOf(ctx context.Context, node uint64, limit int) (some []overview.HotGrain, ok bool) {
	if node == c.engine.Node {
		return localHotGrains(ctx, c.engine, limit), true
	}
	addr, ok := c.net.Address(node)
	if !ok {
		return nil, false
	}
	response, err := c.net.Links.Heat(ctx, addr, &peerv1.HeatRequest{Limit: uint32(limit)})
	if err != nil {
		c.engine.Logger.Debug("cannot fetch hot grains from a node", "node", node, "error", err)
	}
	for _, g := range response.GetGrains() {
		some = append(some, overview.HotGrainOf(g))
	}
	return some, err == nil
}

// Heat implements [transport.Control].
func (c *Cluster) Heat(ctx context.Context, _ transport.Hello, r *peerv1.HeatRequest) (*peerv1.HeatResponse, error) {
	response := &peerv1.HeatResponse{}
	if c.engine.Running() {
		for _, g := range localHotGrains(ctx, c.engine, int(min(r.GetLimit(), maxHot))) {
			response.Grains = append(response.Grains, g.Message())
		}
	}
	return response, nil
}
