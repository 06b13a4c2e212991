package plan

import (
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// meaning is what the edition of a stored spec selects. The parser has already rewritten its divisions.
type meaning struct {
	emptySumIsZero bool
	// trims removes the space around a text, and makes an empty one absent.
	trims bool
	// ahead is how far after a decided event a stored one still counts in a feature that no rule reads.
	ahead time.Duration
}

func meaningOf(s *appv1.Spec) meaning {
	if s.Edition < 2 {
		return meaning{}
	}
	return meaning{emptySumIsZero: true, trims: true, ahead: MaxAhead}
}
