package appjson

import (
	"encoding/json"
	"slices"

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

// WithDecisions adds the member "decisions", with the result of [Decisions].
func (o Object) WithDecisions(decisions []*appv1.Decision) Object {
	return appendDecisions(o.member("decisions"), decisions)
}

// Decisions returns an array with an object for each decision, and null for an empty one.
func Decisions(decisions []*appv1.Decision) json.RawMessage { return appendDecisions(nil, decisions) }

// SizeOfDecisions estimates the length of their JSON.
func SizeOfDecisions(decisions []*appv1.Decision) (size int) {
	for _, d := range decisions {
		size += 160 + featureSize*len(d.GetFeatures()) + 96*len(d.GetContributions())
	}
	return size
}

func appendDecisions(out []byte, decisions []*appv1.Decision) []byte {
	out = append(slices.Grow(out, SizeOfDecisions(decisions)), '[')
	for i, d := range decisions {
		if i > 0 {
			out = append(out, ',')
		}
		if d.GetOutcome() == "" {
			out = append(out, "null"...)
		} else {
			out = Object(append(out, '{')).WithDecision(d).Close()
		}
	}
	return append(out, ']')
}

// Preview returns the features of a preview, within its decision or list if it has one.
func Preview(res *appv1.PreviewEventResponse) Object {
	if res.Decision != nil {
		return Object{}.withDecision(res.Decision, res.Features, res.Row)
	} else if res.Ranking != nil {
		return previewedRanking(res)
	}
	return Object{}.WithRow(res.Features, res.Row).With("version", int64(res.Version))
}

func (o Object) withDecision(d *appv1.Decision, features []string, row *appv1.FeatureRow) Object {
	if d.Id != "" {
		o = o.withString("id", d.Id)
	}
	o = o.withString("outcome", d.Outcome).withString("rule", d.Rule)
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
	o = o.withAny("matched", d.Matched).withAny("failed", d.Failed).withAny("untrained", d.Untrained).
		withScores(d.Scores).WithRow(features, row).
		withContributions(d.Contributions).With("shadow", shadowOf(d)).With("version", int64(d.Version))
	if len(d.Unavailable) > 0 {
		o = o.With("degraded", true).With("unavailable", d.Unavailable)
	}
	return o
}

func (o Object) withScores(scores []*appv1.Score) Object {
	o = o.open("scores")
	for _, s := range scores {
		o = o.With(s.Model, s.Value)
	}
	return o.Close()
}

func (o Object) withContributions(contributions []*appv1.Contribution) Object {
	o = append(o.member("contributions"), '[')
	for i, c := range contributions {
		if i > 0 {
			o = append(o, ',')
		}
		o = append(o, '{').withString("model", c.Model).withString("feature", c.Feature).withProto("value", c.Value).
			With("effect", c.Effect).Close()
	}
	return append(o, ']')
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
