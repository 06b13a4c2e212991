package actors

import (
	"slices"

	"github.com/granary-dev/granary/persistence"
)

// maxTails is how many reads may wait at a shard for what is committed next.
const maxTails = 4096

// Tail asks how far a shard's journal is committed. Like every read it takes its place in the shard's order; then it is
// answered as soon as an entry behind After is applied.
type Tail struct {
	// After is an index. 0: the answer comes at once, for a shard that leads has applied an entry.
	After uint64
	// Filter is what the caller will read.
	Filter persistence.Filter

	// The answer: the place behind the last entry applied.
	Place persistence.Place
	// Expired is the last index at which retention removed something that Filter wants.
	Expired uint64
	// ErasedTombstone is the last index at which the tombstone of any grain was erased.
	ErasedTombstone uint64
}

// GiveUpRead tells a shard that nobody waits for a read any more. The read is answered as Unavailable, if it was not before.
type GiveUpRead struct{ Read *Read }

// keepTail lets a tail wait; false when too many do.
func (rs *reads) keepTail(r *Read) bool {
	if len(rs.tails) >= maxTails {
		return false
	}
	rs.tails = append(rs.tails, r)
	r.slot = len(rs.tails)
	return true
}

// answerTails answers the tails that waited for what is applied by now.
func (rs *reads) answerTails(fx *Effects) {
	place := rs.index.Place()
	for i := len(rs.tails); i > 0; i-- {
		if r := rs.tails[i-1]; r.Tail.After < place.Index {
			rs.dropTail(r)
			r.Tail.Place = place
			fx.Reads = append(fx.Reads, r)
		}
	}
}

// dropTail takes a tail out of those that wait; the last one takes its place.
func (rs *reads) dropTail(r *Read) {
	last := len(rs.tails) - 1
	moved := rs.tails[last]
	rs.tails[r.slot-1], moved.slot = moved, r.slot
	rs.tails[last] = nil
	rs.tails = rs.tails[:last]
	r.slot = 0
}

// loseTails tells all who wait that this replica does not lead any more.
func (rs *reads) loseTails(fx *Effects) {
	for _, r := range rs.tails {
		r.slot = 0
		r.Failed, r.Why = Unavailable, "the shard lost its leader"
		fx.Reads = append(fx.Reads, r)
	}
	rs.tails = nil
}

// giveUp forgets a read.
func (rs *reads) giveUp(r *Read, fx *Effects) {
	if r.slot > 0 {
		rs.dropTail(r)
	} else if i := slices.Index(rs.waiting, r); i >= 0 {
		rs.waiting = slices.Delete(rs.waiting, i, i+1)
	} else {
		return // it was answered
	}
	r.Failed, r.Why = Unavailable, "the request was canceled"
	fx.Reads = append(fx.Reads, r)
}
