package entitykind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A feed prefetches the features of a busy key, so its events bypass the holds that protect the key's limits.
//
// Invariant: a direct call either arrives before that prefetch, or lists the limits as incomplete.

// BypassFor is how long a bypass lasts unless it is renewed.
const BypassFor = grains.ServedMemory

// Bypass starts, renews or ends a bypass. It reports whether the prefetch must still wait for a held event.
func Bypass(c *grains.Served, s *pb.Entity, end bool) (holding bool) {
	h := holdsOf(c, s)
	if end {
		h.bypassedUntil = 0
		return false
	}
	if !h.isBypassed(c.Now.UnixMicro()) {
		for i := range h.list {
			h.list[i].precedesBypass = true
		}
	}
	h.bypassedUntil = c.Now.Add(BypassFor).UnixMicro()
	return slices.ContainsFunc(h.list, func(held hold) bool { return held.precedesBypass })
}

func (h *holds) isBypassed(now int64) bool { return now < h.bypassedUntil }

// noteBypass remembers the limits of a target that may lack a feed's events.
func (r *router) noteBypass(t *plan.Target) {
	if e := r.event.Event; e.Delivery != 0 || e.History {
		return
	}
	for i := range t.Features {
		if t.IsLimit(i) {
			r.bypassed = append(r.bypassed, t.FirstColumn+i)
		}
	}
}
