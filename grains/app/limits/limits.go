// Package limits refuses a new version with a limit that cannot hold as it is written.
package limits

import (
	"cmp"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// rules are those of one type of decided event.
type rules struct {
	*plan.Decider
	file  *appv1.Spec
	event *plan.Event
	// owner is the event's first, or nil.
	owner *plan.Target
}

// Check returns the first flaw of a version's live rules, with its remedy.
func Check(v *plan.Version) (err error) {
	for _, decision := range v.Spec.Decide {
		e := v.Event(decision.Name)
		d := &rules{Decider: e.Decider, file: v.Spec, event: e}
		if roles := plan.OwnersOf(v.Version, e.Name).GetEntities(); len(roles) > 0 {
			d.owner = e.Target(roles[0])
		}
		for _, t := range e.Targets {
			err = cmp.Or(err, d.checkCurrencies(v, t), d.checkRefunds(t), d.checkBursts(t))
		}
	}
	return err
}
