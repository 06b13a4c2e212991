package subscription

import (
	"encoding/binary"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
)

// After a rollback, other entries take the indexes that a subscriber has passed. A position therefore has a stamp of
// the last entry that it has read in each shard, which is compared with the journal when the subscription resumes.
// This also detects a rollback that the node knows nothing of, such as an older copy of its data directory.

// stampOf hashes the parts of an entry that a rewrite keeps. It is never 0, which means unknown.
func stampOf(r *entry.Reader) uint32 {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, 24), r.Header.Term)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Header.TimeBase))
	return max(uint32(xxhash.Sum64(binary.LittleEndian.AppendUint64(b, uint64(r.Count)))), 1)
}

// stamped returns the index of the entry that the stamp describes, and the last index that the point has reached.
func (p point) stamped() (index, upto uint64) {
	if p.midway() {
		return p.Index + 1, p.Index + 1
	}
	return p.Data, p.Index
}

// timeline is the queue of shards whose stamp must be checked or learned before the next response.
type timeline struct {
	shards  []uint64
	reading bool // the first one's journal, from after
	after   routing.Place
}

func (s *Subscription) queueCheck(shard uint64, c *cursor) {
	if _, upto := c.stamped(); upto > 0 {
		s.timeline.shards = append(s.timeline.shards, shard)
	}
}

// moveStamped moves the cursor of the current page past whole entries.
func (s *Subscription) moveStamped(c *cursor, to routing.Place) {
	p := &s.pages
	switch index, _ := c.stamped(); {
	case to.Data == index:
		c.point = point{Place: to, stamp: c.stamp}
	case p.reader != nil && to.Data == p.reader.Header.Index:
		c.point = point{Place: to, stamp: p.stamp}
	default: // a filter skipped the entry
		if c.point = (point{Place: to}); len(s.timeline.shards) == 0 {
			s.queueCheck(p.shard, c)
		}
	}
}

func (s *Subscription) nextCheck() Action {
	t := &s.timeline
	c := &s.cursors[t.shards[0]-1]
	index, upto := c.stamped()
	if !t.reading {
		t.reading, t.after = true, routing.Place{Lineage: c.Lineage}
		if index > 0 {
			t.after.Index, t.after.Data = index-1, routing.AnyData
		}
	}
	return Action{Read: t.shards[0], After: t.after, Upto: upto}
}

// checked takes the result of the read that nextCheck asked for.
func (s *Subscription) checked(shard uint64, entries []*entry.Reader, behind routing.Place, refusal *answer.Refusal) {
	t, c := &s.timeline, &s.cursors[shard-1]
	index, upto := c.stamped()
	same := behind.Data == index
	if same && len(entries) > 0 {
		r := entries[0]
		if same = (c.stamp == 0 || c.stamp == stampOf(r)) && (!c.midway() || r.Header.Previous == c.Data); same {
			c.stamp = stampOf(r)
		}
	}
	switch {
	case refusal != nil && refusal.Code == codes.OutOfRange: // expired; reading on shows whether anything was missed
	case refusal != nil:
		s.fail(refusal)
	case !same:
		s.fail(answer.InvalidCode(codes.OutOfRange, answer.PositionOutOfRange, "position",
			"is from a lost timeline: shard %d was rolled back before entry %d, or the position is from another "+
				"cluster; subscribe from the beginning or from now", shard, upto).
			With("shard", strconv.FormatUint(shard, 10)).With("timeline", "lost"))
	case behind.Index < upto:
		t.after = behind
		return
	}
	t.shards, t.reading = t.shards[1:], false
}
