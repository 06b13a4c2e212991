// Package leadership decides whether a node should lead, which replica succeeds it, and how a transfer proceeds.
package leadership

import (
	"cmp"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// MaxLag is how many entries a replica may lack and still take over promptly.
const MaxLag = 256

// Move names the replica that should lead a shard.
type Move struct{ Shard, To uint64 }

// Ranking returns the operator's preference for a node as a leader.
type Ranking func(node uint64) placement.LeaderRank

// Successor returns the best responsive voter on an eligible node, or 0. Among those that have caught up, it prefers
// the best rank, and then the fewest leaderships in counts. Otherwise it prefers the longest log.
func Successor(g *placement.Group, rank Ranking, counts map[uint64]int, eligible func(node uint64) bool) (best uint64) {
	lag := func(id uint64) uint64 {
		if match := g.Progress[id].Match; match+MaxLag < g.Last {
			return g.Last - match
		}
		return 0
	}
	for _, id := range g.Conf.GetVoters() {
		if id == g.Self || !g.Progress[id].Active || !eligible(placement.NodeOf(id)) {
			continue
		}
		if best == 0 || cmp.Or(
			cmp.Compare(lag(id), lag(best)),
			cmp.Compare(rank(placement.NodeOf(id)), rank(placement.NodeOf(best))),
			cmp.Compare(counts[placement.NodeOf(id)], counts[placement.NodeOf(best)]),
			cmp.Compare(g.Progress[best].Match, g.Progress[id].Match)) < 0 {
			best = id
		}
	}
	return best
}

// Spread assigns successors evenly and updates counts. It falls back to acceptable nodes where none is preferred.
func Spread(groups []multiraft.Group, rank Ranking, counts map[uint64]int,
	preferred, acceptable func(node uint64) bool,
) []Move {
	var moves []Move
	for _, g := range groups {
		to := cmp.Or(Successor(&g.Group, rank, counts, preferred), Successor(&g.Group, rank, counts, acceptable))
		if to != 0 {
			moves = append(moves, Move{g.Shard, to})
			counts[placement.NodeOf(to)]++
		}
	}
	return moves
}

// Health tracks whether a node is degraded: able to follow, but unfit to lead. It is safe for concurrent use.
type Health struct {
	// Recovery is how long a problem must be absent, so that a marginal disk does not move leaders back and forth.
	Recovery time.Duration

	mu     sync.Mutex
	reason string
	seen   time.Time
}

// Degraded returns why the node should not lead, or "".
func (h *Health) Degraded() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.reason
}

// Observe records the current problem, or "". It returns the effective one and whether the node's state flipped.
func (h *Health) Observe(now time.Time, problem string) (reason string, changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wasHealthy := h.reason == ""
	if problem != "" {
		h.reason, h.seen = problem, now
	} else if now.Sub(h.seen) >= h.Recovery {
		h.reason = ""
	}
	return h.reason, wasHealthy != (h.reason == "")
}
