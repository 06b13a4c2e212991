package archiver

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/persistence/archive/layout"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// pollInterval is the pause between two censuses while waiting for other nodes.
const pollInterval = 250 * time.Millisecond

// gate has the nodes that hold all segments of one manifest version.
type gate struct {
	version  uint64
	at       int64
	complete []uint64
}

// Complete reports whether a node holds the segments of a shard that this node leads and is reconfiguring.
func (a *Archiver) Complete(shard, node uint64) bool {
	h, ok := a.cfg.Replicas.Get(shard).History()
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.gates[shard]
	return ok && (len(h.Segments) == 0 || g.version == h.Version && slices.Contains(g.complete, node))
}

// Released reports whether the cluster can do without the segments of this drained node.
func (a *Archiver) Released() bool {
	enabled := a.cfg.Enabled()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.released || !enabled
}

func (a *Archiver) checkGates(ctx context.Context) (busy bool) {
	if a.cfg.Call == nil {
		return false
	}
	gates := map[uint64]gate{}
	for _, h := range a.histories() {
		desired := a.cfg.Directory.Desired(h.Shard)
		if !h.Leading || len(h.Segments) == 0 || desired == nil || placement.Agrees(desired, h.Conf) {
			continue
		}
		g := a.gates[h.Shard] // only this task writes it
		if a.elapsed(g.at, pollInterval) {
			g = a.checkGate(ctx, h)
		}
		gates[h.Shard] = g
	}
	self := a.cfg.Directory.Placement().Node(a.cfg.Node)
	released := self != nil && self.Drain == metav1.Drain_DRAIN_OVER && (!self.Member() || a.dispensable(ctx))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.gates, a.released = gates, released
	return len(gates) > 0
}

func (a *Archiver) checkGate(ctx context.Context, h replica.History) gate {
	var names []string
	for _, s := range h.Segments {
		names = append(names, s.Name)
	}
	c, complete := a.census(ctx, names), a.members()
	for _, name := range names {
		// A segment that no reachable node has must not keep the shard from regaining its fault tolerance.
		if holders := c.holders[name]; len(holders) > 0 || a.copyOf(name) != missing {
			complete = slices.DeleteFunc(complete, func(node uint64) bool { return !slices.Contains(holders, node) })
		}
	}
	return gate{h.Version, a.now(), complete}
}

func (a *Archiver) dispensable(ctx context.Context) bool {
	names, _, err := a.unlisted(ctx, layout.Local+"/", nil)
	if len(names) == 0 {
		return err == nil
	}
	c := a.census(ctx, names)
	return c.complete() && !slices.ContainsFunc(names, func(name string) bool {
		return a.copyOf(name) != missing && !c.heldElsewhere(name, a.cfg.Node, quorum)
	})
}
