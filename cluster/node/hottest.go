package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors/heat"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/gateway/overview"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// heatPatience is how long others, and shards, have to say what is hot.
const heatPatience = 2 * time.Second

// hottest asks a shard for the grains that run most turns.
type hottest struct {
	limit int
	top   []heat.Grain
	done  chan struct{}
}

// answer is of the shard's goroutine.
func (h *hottest) answer(r *runner, now int64) {
	if r.shard != nil && r.shard.Leading() {
		h.top = r.shard.Heat.Top(now+r.shard.Ahead(), h.limit)
	}
	close(h.done)
}

// hottest are the grains that run most turns in the shards that this node leads, at most limit, the hottest first. Shards
// that do not answer in time are left out.
func (n *Node) hottest(ctx context.Context, limit int) []overview.HotGrain {
	ctx, cancel := context.WithTimeout(ctx, heatPatience)
	defer cancel()
	asked := make([]*hottest, len(n.runners()))
	for i, r := range n.runners() {
		if r.takes.Load() {
			asked[i] = &hottest{limit: limit, done: make(chan struct{})}
			r.post(asked[i])
		}
	}
	var all []overview.HotGrain
	for i, h := range asked {
		if h == nil {
			continue
		}
		select {
		case <-h.done:
		case <-ctx.Done():
			continue
		case <-n.stop:
			return nil
		}
		for _, g := range h.top {
			all = append(all, overview.HotGrain{Grain: g.Kind + "/" + g.Key, Shard: n.runners()[i].id, Node: n.id, AtLeast: g.AtLeast, AtMost: g.AtMost, Share: g.Share})
		}
	}
	return hottestOf(all, limit)
}

// hottestOf are the hottest of some grains. One that changed its shard's leader a moment ago may have been told twice.
func hottestOf(all []overview.HotGrain, limit int) []overview.HotGrain {
	slices.SortFunc(all, func(a, b overview.HotGrain) int {
		return cmp.Or(cmp.Compare(b.AtLeast, a.AtLeast), cmp.Compare(a.Grain, b.Grain), cmp.Compare(a.Node, b.Node))
	})
	seen := map[string]bool{}
	all = slices.DeleteFunc(all, func(g overview.HotGrain) bool {
		was := seen[g.Grain]
		seen[g.Grain] = true
		return was
	})
	return all[:min(limit, len(all))]
}

// HotGrains implements [gateway.Cluster]: this node asks all others that seem to be there, at the same time.
func (v *clusterView) HotGrains(ctx context.Context, limit int) (all []overview.HotGrain, silent []uint64) {
	c := v.node.cluster
	if c == nil {
		return v.node.hottest(ctx, limit), nil
	}
	ctx, cancel := context.WithTimeout(ctx, heatPatience)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for m := range c.table.Load().Members() {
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
	return hottestOf(all, limit), silent
}

// hotGrainsOf asks one node.
func (c *cluster) hotGrainsOf(ctx context.Context, node uint64, limit int) (some []overview.HotGrain, ok bool) {
	if node == c.node.id {
		return c.node.hottest(ctx, limit), true
	}
	addr, ok := c.peerAddress(node)
	if !ok {
		return nil, false
	}
	a, err := c.links.Heat(ctx, addr, &peerv1.HeatRequest{Limit: uint32(limit)})
	if err != nil {
		c.node.opts.Logger.Debug("cannot fetch hot grains from a node", "node", node, "error", err)
		return nil, false
	}
	for _, g := range a.GetGrains() {
		some = append(some, overview.HotGrainOf(g))
	}
	return some, true
}

// maxHot is the most grains that another node is told.
const maxHot = 100

// Heat implements [transport.Control].
func (c control) Heat(ctx context.Context, _ transport.Hello, r *peerv1.HeatRequest) (*peerv1.HeatResponse, error) {
	a := &peerv1.HeatResponse{}
	if !c.open.Load() {
		return a, nil // it has no shards yet
	}
	for _, g := range c.node.hottest(ctx, int(min(r.GetLimit(), maxHot))) {
		a.Grains = append(a.Grains, g.Message())
	}
	return a, nil
}
