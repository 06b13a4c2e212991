package actors

// A grain of a kind with RarelyUsed stays in memory only while it is reused (docs/adr/0007). Distances are counted in
// the node's loads, so they bound the number of such grains whatever the rate and the budget.
const (
	// reuseWindow is for about how long a use is remembered, and a reused grain may be idle.
	reuseWindow = 128 << 10
	// reusedAfter uses, each within the window of the one before, are unlikely to be chance.
	reusedAfter = 4
	// readWindow is how long a grain that was only read waits for the update that usually follows.
	readWindow = 16 << 10
	// maxRareState is the largest state that is cheaper to load and store again than to keep.
	maxRareState = 16 << 10
)

func (a *activation) rare() bool {
	return a.state != nil && a.kind.RarelyUsed && !a.kind.OneEvent && a.encoded <= maxRareState
}

// noteUse counts a use of a grain, and reports whether the grain is reused. Another grain may take its slot.
func (p *Pool) noteUse(hash uint64) (reused bool) {
	const countBits = 3
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.uses == nil {
		p.uses = make([]uint32, min(max(p.budget/overhead, 1), reuseWindow)) // the budget could keep no more
	}
	slot, tag := &p.uses[hash%uint64(len(p.uses))], fingerprint(hash)<<countBits
	if *slot>>countBits != tag>>countBits {
		*slot = tag
	}
	*slot = min(*slot+1, tag+reusedAfter)
	return *slot == tag+reusedAfter
}

// addRare places a rarely used grain that was loaded, and reports whether a lack of memory caused that.
func (r *residents) addRare(a *activation) (reloaded bool) {
	reused := r.pool.noteUse(a.nameHash())
	if !reused {
		r.read.push(a)
		return false
	}
	r.reused.push(a)
	return r.pool.recentlyEvicted(a.nameHash())
}

// noteTurn makes a rarely used grain leave once its record is committed, unless the turn shows that it is reused.
func (r *residents) noteTurn(a *activation) {
	switch {
	case a.ring == &r.read: // its load has counted
		r.move(a, &r.brief)
	case a.ring == &r.brief && a.rare():
		reused := r.pool.noteUse(a.nameHash())
		if reused {
			r.move(a, &r.reused)
		}
	}
}

// expire passivates the grains that leave although the pool has room. leave removes a grain, or returns false if it
// must stay. The result reports whether another call would remove more.
func (r *residents) expire(leave func(*activation) bool) (more bool) {
	r.brief.oldestFirst(func(a *activation) bool {
		if a.brief() || a.rare() {
			leave(a)
		} else {
			r.promote(a)
		}
		return true
	})
	moreRead := r.expireIdle(&r.read, readWindow, leave)
	moreReused := r.expireIdle(&r.reused, reuseWindow, leave)
	return moreRead || moreReused
}

func (r *residents) expireIdle(from *ring, window uint64, leave func(*activation) bool) (more bool) {
	now, left := r.pool.loads.Load(), yieldAtOnce
	from.oldestFirst(func(a *activation) bool {
		if left == 0 || now-a.touched < window {
			return false
		}
		left--
		if a.rare() {
			return leave(a)
		}
		r.promote(a)
		return true
	})
	return left == 0
}
