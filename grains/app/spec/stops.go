package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Bounds of a holdout other than 0. A smaller share would give single labels too much weight.
const (
	MinHoldout = 0.001
	MaxHoldout = 0.5
)

// Stops reports whether an outcome keeps an event from taking place, so that no label can be expected.
func Stops(d *appv1.DecideSpec, outcome string) bool {
	if d.HasStops {
		return slices.Contains(d.Stops, outcome)
	}
	return outcome == DefaultBlocked || outcome == d.Blocked
}

// stops reads stops and holdout. It needs the rules, which name the outcomes.
func (p *parser) stops(d *appv1.DecideSpec, o map[string]*yaml.Node) {
	list := o["stops"]
	d.HasStops = list != nil
	if list != nil && list.Kind == yaml.SequenceNode && len(list.Content) == 0 {
		list = nil
	}
	for _, n := range p.list(list, "stops", MaxRules) {
		d.Stops = append(d.Stops, p.knownOutcome(d, n))
	}

	if o["blocked"] == nil && len(d.Stops) > 0 && !Stops(d, d.Blocked) {
		d.Blocked = d.Stops[0] // the caller may know no other outcome that stops an event
	}

	d.Holdout = p.number(o["holdout"], "holdout", 0, MaxHoldout, false)
	switch {
	case d.Holdout == 0:
	case d.Holdout < MinHoldout:
		p.fail(o["holdout"], "holdout must be 0 or at least %v; a label would otherwise have too much weight", MinHoldout)
	case len(ModelVariables(p.spec, d.Name)) == 0:
		p.fail(o["holdout"], "holdout lets some of a model's stops through, but no model scores %s; remove it", d.Name)
	case Stops(d, d.Otherwise):
		p.fail(o["holdout"], "holdout cannot let an event through, because otherwise is the stop %s; remove it", d.Otherwise)
	}
}
