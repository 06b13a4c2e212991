package actors

import (
	"container/heap"
	"math"
	"slices"
)

// pendingTargets is a min-heap of the targets with unconfirmed sends, by the index that they have confirmed. Every step
// needs that minimum, and must not visit all shards for it.
type pendingTargets []*target

// update must follow each change of a target's parcels, its lag or its last send.
func (p *pendingTargets) update(t *target) {
	confirmed := uint64(math.MaxUint64)
	if len(t.flying) > 0 {
		confirmed = t.flying[0].first - 1
	}
	if t.lags {
		confirmed = min(confirmed, max(t.sent.Index, 1)-1)
	}
	changed, pending := confirmed != t.confirmed, confirmed != math.MaxUint64
	t.confirmed = confirmed
	switch {
	case pending && t.place == 0:
		heap.Push(p, t)
	case pending && changed:
		heap.Fix(p, t.place-1)
	case !pending && t.place != 0:
		heap.Remove(p, t.place-1)
	}
}

// confirmed returns the minimum of the subtree at a position, without some shards.
func (p pendingTargets) confirmed(root int, ignored []uint64) uint64 {
	switch {
	case root >= len(p):
		return math.MaxUint64
	case slices.Contains(ignored, p[root].shard):
		return min(p.confirmed(2*root+1, ignored), p.confirmed(2*root+2, ignored))
	}
	return p[root].confirmed
}

func (p pendingTargets) Len() int           { return len(p) }
func (p pendingTargets) Less(i, j int) bool { return p[i].confirmed < p[j].confirmed }

func (p pendingTargets) Swap(i, j int) {
	p[i], p[j] = p[j], p[i]
	p[i].place, p[j].place = i+1, j+1
}

func (p *pendingTargets) Push(x any) {
	t := x.(*target)
	*p = append(*p, t)
	t.place = len(*p)
}

func (p *pendingTargets) Pop() any {
	last := len(*p) - 1
	t := (*p)[last]
	*p, t.place = (*p)[:last], 0
	return t
}
