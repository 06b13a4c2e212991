package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/transport"
)

// pingClocks compares the clock with those of all reachable nodes. It runs before any shard does.
func (c *cluster) pingClocks(ctx context.Context) {
	var addresses []string
	for _, m := range c.members.Members() {
		if !m.Self && m.Status.Up() {
			addresses = append(addresses, m.PeerAddress)
		}
	}
	if t := c.table.Load(); t != nil {
		for m := range t.Members() {
			if address, ok := c.peerAddress(m.ID); ok && m.ID != c.node.id && !slices.Contains(addresses, address) {
				addresses = append(addresses, address)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, helloPatience)
	defer cancel()
	peers := make([]transport.Status, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { peers[i], _ = c.links.Ping(ctx, address) }) // an unreachable node is compared when it links
	}
	wg.Wait()
	if !c.soleMember.Load() {
		c.compareWith(peers)
	}
}

// compareClocks runs every second, and before a new link carries a vote.
func (c *cluster) compareClocks() {
	if c.soleMember.Load() && c.birth == nil { // a bootstrap node has compared with nodes that are about to join
		c.time.TrustLocal()
		return
	}
	if t := c.table.Load(); t != nil {
		for m := range t.Members() {
			c.links.Connect(m.ID) // two followers would not link otherwise
		}
	}
	c.compareWith(c.links.Peers())
}

// compareWith keeps a known wrong clock from winning a tie on a node that has just started. Later it counts again,
// or a correction of all clocks at once would never be accepted.
func (c *cluster) compareWith(peers []transport.Status) {
	if !c.time.Confirmed() {
		peers = slices.DeleteFunc(peers, func(p transport.Status) bool { return p.Outvoted })
	}
	c.time.Compare(clockOffsets(peers))
}

// clusterTime converts a monotonic reading to the current clock, so its age survives a clock correction.
func (c *cluster) clusterTime(t time.Time) time.Time { return c.time.Now().Add(-time.Since(t)) }

// clockOffsets returns how far each linked peer's clock is ahead, less the uncertainty of the measurement.
func clockOffsets(peers []transport.Status) []time.Duration {
	var offsets []time.Duration
	for _, p := range peers {
		if p.Out && p.RTT != 0 {
			offsets = append(offsets, p.Offset-min(max(p.Offset, -p.RTT/2), p.RTT/2))
		}
	}
	return offsets
}
