package subscription

import (
	"errors"
	"slices"
	"strconv"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// Filter returns the filter for the subscription's reads.
func (s *Subscription) Filter() routing.Filter {
	return routing.Filter{Stream: s.cfg.Stream, Kind: s.cfg.Kind, Prefix: s.cfg.Prefix, NoSnapshots: true}
}

// Expired notes up to which index a shard's history of the source has expired. Call it before
// [Subscription.Committed]: a subscription from the beginning then starts after that index.
func (s *Subscription) Expired(shard, through uint64) {
	c := &s.cursors[shard-1]
	c.expired = max(c.expired, through)
}

// skipExpired moves the cursor to the oldest position that remains, if it is before it.
func (c *cursor) skipExpired() {
	if c.Index < c.expired {
		c.point = point{Place: routing.Place{Lineage: c.Lineage, Index: c.expired, Data: c.expired}}
	}
}

// Unreadable returns the refusal to pass to [Subscription.Took] after a read failed.
func (s *Subscription) Unreadable(e *routing.EntryError) *answer.Refusal {
	shard := strconv.FormatUint(e.Shard, 10)
	var expired *routing.ExpiredError
	switch {
	case errors.Is(e, routing.ErrArchiveUnavailable):
		return answer.Outcome(actors.ArchiveUnavailable, e.Error()).With("shard", shard)
	case !errors.As(e, &expired):
		return Damaged(e)
	}
	s.Expired(e.Shard, expired.Through)
	oldest := *s
	oldest.cursors = slices.Clone(s.cursors)
	for i := range oldest.cursors {
		oldest.cursors[i].skipExpired()
	}
	why := "the position is in history that has expired; resume from oldest_position to skip the lost items"
	return answer.Outcome(actors.Expired, why).With("shard", shard).With(answer.OldestPosition, oldest.position())
}
