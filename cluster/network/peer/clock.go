package peer

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/internal/clusterclock"
	"github.com/granary-dev/granary/internal/tasks"
)

const clockRetry = 50 * time.Millisecond

// PingClocks compares the clock with those of all reachable nodes. It runs before any shard does. Peers may be busy,
// or at addresses that gossip has yet to find, so it tries for CallTimeout to reach at least one.
func (n *Network) PingClocks(ctx context.Context) {
	if n.SoleMember() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	tasks.Poll(ctx, clockRetry, func() bool {
		peers := n.pingAll(ctx)
		done := len(peers) == 0 || len(clockOffsets(peers)) > 0
		n.compareWith(peers)
		return done
	})
}

// pingAll returns one status per known address, which is zero if the node did not answer.
func (n *Network) pingAll(ctx context.Context) []transport.Status {
	var addresses []string
	for _, m := range n.Members.Members() {
		if !m.Self && m.Status.Up() {
			addresses = append(addresses, m.PeerAddress)
		}
	}
	if t := n.dir.Placement(); t != nil {
		for m := range t.Members() {
			if address, ok := n.Address(m.ID); ok && m.ID != n.Self().Node && !slices.Contains(addresses, address) {
				addresses = append(addresses, address)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, PingTimeout)
	defer cancel()
	peers := make([]transport.Status, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { peers[i], _ = n.Links.Ping(ctx, address) }) // an unreachable node is compared when it links
	}
	wg.Wait()
	return peers
}

// CompareClocks runs every second, and before a new link carries a vote.
func (n *Network) CompareClocks() {
	if n.SoleMember() && !n.joining { // a bootstrap node has compared with nodes that are about to join
		n.Clock.TrustLocal()
		return
	}
	if t := n.dir.Placement(); t != nil {
		for m := range t.Members() {
			n.Links.Connect(m.ID) // two followers would not link otherwise
		}
	}
	n.compareWith(n.Links.Peers())
}

// compareWith keeps a known wrong clock from winning a tie on a node that has just started. Later it counts again,
// or a correction of all clocks at once would never be accepted.
func (n *Network) compareWith(peers []transport.Status) {
	if !n.Clock.Confirmed() {
		peers = slices.DeleteFunc(peers, func(p transport.Status) bool { return p.Outvoted })
	}
	n.Clock.Compare(clockOffsets(peers))
}

// ClusterTime converts a monotonic reading to the current clock, so its age survives a clock correction.
func (n *Network) ClusterTime(t time.Time) time.Time { return n.Clock.Now().Add(-time.Since(t)) }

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

// ClockOffset returns how far the median clock of the linked nodes is ahead of this node's.
func (n *Network) ClockOffset() time.Duration { return medianOffset(n.Links.Peers()) }

// medianOffset resolves a tie in this node's favor.
func medianOffset(peers []transport.Status) time.Duration {
	offsets := append(clockOffsets(peers), 0)
	slices.Sort(offsets)
	low, high := offsets[(len(offsets)-1)/2], offsets[len(offsets)/2]
	if low.Abs() < high.Abs() {
		return low
	}
	return high
}

// ClockProblem describes an offset that is too large for a leader, or returns "".
func ClockProblem(offset time.Duration) string {
	switch size := offset.Abs().Round(10 * time.Millisecond); {
	case offset > clusterclock.MaxOffset:
		return fmt.Sprintf("its clock is %v behind the majority of nodes", size)
	case offset < -clusterclock.MaxOffset:
		return fmt.Sprintf("its clock is %v ahead of the majority of nodes", size)
	}
	return ""
}
