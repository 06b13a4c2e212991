package appjson

import (
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// WithDecision adds the members of a decision with its features. An empty decision has none.
func (o Object) WithDecision(d *appv1.Decision) Object {
	if d.GetOutcome() == "" {
		return o
	}
	o = o.withDecision(d, d.Features, d.Row)
	if d.Row == nil {
		o = o.With("featuresUnavailable", true)
	}
	return o
}

// Decisions returns an object for each decision, and null for an empty one.
func Decisions(decisions []*appv1.Decision) []Object {
	objects := make([]Object, len(decisions))
	for i, d := range decisions {
		objects[i] = Object(nil).WithDecision(d)
	}
	return objects
}

// Preview returns the features of a preview, within its decision if it has one.
func Preview(res *appv1.PreviewEventResponse) Object {
	if res.Decision != nil {
		return Object{}.withDecision(res.Decision, res.Features, res.Row)
	}
	return Object{}.WithRow(res.Features, res.Row).With("version", int64(res.Version))
}

func (o Object) withDecision(d *appv1.Decision, features []string, row *appv1.FeatureRow) Object {
	if d.Id != "" {
		o = o.With("id", d.Id)
	}
	scores, contributions := Object{}, make([]Object, len(d.Contributions))
	for _, s := range d.Scores {
		scores = scores.With(s.Model, s.Value)
	}
	for i, c := range d.Contributions {
		contributions[i] = Object{}.With("model", c.Model).With("feature", c.Feature).
			With("value", plan.FromProto(c.Value)).With("effect", c.Effect)
	}
	o = o.With("outcome", d.Outcome).With("rule", d.Rule)
	if d.Listed != "" {
		o = o.With("listed", d.Listed)
	}
	if d.Stopped {
		o = o.With("stopped", true)
	}
	if h := d.Holdout; h != nil {
		o = o.With("holdout", Object{}.With("outcome", h.Outcome).With("rule", h.Rule).With("weight", h.Weight))
	}
	o = o.withPoints(d.Points).withLookups(d.Lookups)
	o = o.withAny("matched", d.Matched).withAny("failed", d.Failed).With("scores", scores).WithRow(features, row).
		With("contributions", contributions).With("shadow", shadowOf(d)).With("version", int64(d.Version))
	if len(d.Unavailable) > 0 {
		o = o.With("degraded", true).With("unavailable", d.Unavailable)
	}
	return o
}

func (o Object) withPoints(points *int32) Object {
	if points == nil {
		return o
	}
	return o.With("points", int64(*points))
}

func (o Object) withAny(member string, list []string) Object {
	if len(list) == 0 {
		return o
	}
	return o.With(member, list)
}

// shadowOf returns nil if the version has neither shadow rules nor shadow models.
func shadowOf(d *appv1.Decision) Object {
	scores, shadow := Object{}, d.Shadow
	for _, s := range d.Scores {
		if s.Shadow {
			scores = scores.With(s.Model, s.Value)
		}
	}
	if shadow == nil && len(scores) == 0 {
		return nil
	} else if shadow == nil {
		shadow = &appv1.Shadow{Outcome: d.Outcome, Rule: d.Rule, Points: d.Points}
	}
	return Object{}.With("outcome", shadow.Outcome).With("rule", shadow.Rule).withPoints(shadow.Points).
		With("matched", append([]string{}, shadow.Matched...)).With("scores", scores)
}
