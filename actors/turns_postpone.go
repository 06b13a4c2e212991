package actors

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/postpone"
)

var errPostponed = failf(Overloaded, "%w", postpone.Err)

// postponement is the state of [postpone.Err] during one batch.
type postponement struct {
	// allowed is false for a producer, whose sequence may have no gap.
	allowed bool
	grains  map[grains.Ref]bool
}

func (p *postponement) add(grain grains.Ref) {
	if p.grains == nil {
		p.grains = map[grains.Ref]bool{}
	}
	p.grains[grain] = true
}
