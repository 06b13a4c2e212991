// Package clusterclock keeps one node's wrong clock out of the journal.
//
// A node uses its own clock while that is close to the median of the cluster's clocks, and the median otherwise. The
// median advances with the monotonic clock, so a jump of the local clock between two comparisons has no effect.
package clusterclock

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// MaxOffset is how far a clock may be from the median and still be used.
const MaxOffset = 500 * time.Millisecond

// Clock is safe for concurrent use.
type Clock struct {
	local  func() time.Time
	mu     sync.Mutex // serializes writers of median
	median atomic.Pointer[estimate]
}

// Reading is the time of a clock, which advances with the monotonic clock from the moment it was taken.
type Reading struct {
	time, taken time.Time
}

// Read returns the reading of a clock that shows t at this moment.
func Read(t time.Time) Reading { return Reading{time: t.Round(0), taken: time.Now()} }

// Now returns what the clock shows now, unless it was adjusted.
func (r Reading) Now() time.Time { return r.time.Add(time.Since(r.taken)) }

type estimate struct {
	Reading
	confirmed bool // two clocks have agreed on it
}

// New returns a clock that follows local until the first comparison.
func New(local func() time.Time) *Clock { return &Clock{local: local} }

// Now returns the cluster's time.
func (c *Clock) Now() time.Time {
	now := c.local().Round(0)
	if e := c.median.Load(); e != nil {
		if median := e.Now(); median.Sub(now).Abs() > MaxOffset {
			return median
		}
	}
	return now
}

// Compare updates the median from how far the peers' clocks are ahead of the local one. Without peers the last median
// stays. A tie goes to the side of the last confirmed median, or else to the earlier clock, because journal time can
// catch up but never rewinds.
func (c *Clock) Compare(peers []time.Duration) {
	if len(peers) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.local().Round(0)
	offsets := append([]time.Duration{0}, peers...)
	if last := c.median.Load(); len(offsets)%2 == 0 && last != nil && last.confirmed {
		offsets = append(offsets, last.Now().Sub(now))
	}
	slices.Sort(offsets)
	median, agreeing := offsets[(len(offsets)-1)/2], 0
	for _, offset := range offsets {
		if (offset - median).Abs() <= MaxOffset {
			agreeing++
		}
	}
	c.median.Store(&estimate{Reading: Read(now.Add(median)), confirmed: agreeing > 1})
}

// Confirmed reports whether two clocks have agreed on the median.
func (c *Clock) Confirmed() bool {
	e := c.median.Load()
	return e != nil && e.confirmed
}

// Outvoted reports whether the local clock is known to be wrong.
func (c *Clock) Outvoted() bool {
	return c.Confirmed() && c.median.Load().Now().Sub(c.local()).Abs() > MaxOffset
}

// TrustLocal makes the local clock authoritative, for the only member of a cluster. It also wins the tie against the
// first node that joins.
func (c *Clock) TrustLocal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.median.Store(&estimate{Reading: Read(c.local()), confirmed: true})
}
