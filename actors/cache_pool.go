package actors

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
)

// Pool is the memory that the shards of a node share for their activations (docs/adr/0007). Each shard evicts only its
// own grains; the pool tells it when to. It is safe for concurrent use.
type Pool struct {
	budget int64
	used   atomic.Int64
	// loads counts activations. It is the clock by which the shards compare how recently their grains were used.
	loads atomic.Uint64
	// horizon is the last use of the newest reused grain that a full pool has displaced. Grains that have been idle for
	// longer make room, whatever their shard.
	horizon atomic.Uint64
	// leaders counts the shards that keep cold states.
	leaders atomic.Int64

	mu      sync.Mutex
	evicted [][4]uint32 // fingerprints of recently evicted grains; each bucket has the newest first
	uses    []uint32    // fingerprints of recently used grains, each with a count
}

// NewPool returns a pool of the given size in bytes.
func NewPool(budget int64) *Pool { return &Pool{budget: budget} }

// Budget is the size of the pool in bytes.
func (p *Pool) Budget() int64 { return p.budget }

// Used is the estimated size of all activations in bytes, as of each shard's last [Idle].
func (p *Pool) Used() int64 { return p.used.Load() }

func (p *Pool) raiseHorizon(to uint64) {
	for h := p.horizon.Load(); h < to && !p.horizon.CompareAndSwap(h, to); h = p.horizon.Load() {
	}
}

// noteEviction remembers a grain for two to four times as many evictions as the pool has room for small grains, and
// for four million at most.
func (p *Pool) noteEviction(hash uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.evicted == nil {
		p.evicted = make([][4]uint32, 1<<min(20, bits.Len64(uint64(max(p.budget, 0)/overhead/2))))
	}
	b := &p.evicted[hash%uint64(len(p.evicted))]
	*b = [4]uint32{fingerprint(hash), b[0], b[1], b[2]}
}

func (p *Pool) recentlyEvicted(hash uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.evicted != nil && slices.Contains(p.evicted[hash%uint64(len(p.evicted))][:], fingerprint(hash))
}

func fingerprint(hash uint64) uint32 { return uint32(hash>>32) | 1 }
