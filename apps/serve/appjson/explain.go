package appjson

import (
	"encoding/json"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Explanation returns a past event with the members of its decision or list, if it had one.
func Explanation(id string, res *appv1.ExplainDecisionResponse) Object {
	o := Object{}.WithDecision(res.Decision)
	if res.Ranking != nil {
		o = explainedRanking(res.Ranking, res.Labels)
	} else if res.Decision == nil {
		o = o.With("id", id)
	}
	rules, labels := make([]Object, len(res.Rules)), labelsOf(res.Labels, "")
	for i, r := range res.Rules {
		rules[i] = Object{}.With("name", r.Name).With("when", r.When).With("then", r.Then).With("shadow", r.Shadow)
		if r.Then == "" {
			rules[i] = rules[i].withPoints(&r.Points)
		}
	}
	if res.RetractTime != nil {
		o = o.With("retracted", true).With("retractTime", res.RetractTime.AsTime())
	}
	o = o.With("event", res.Event).With("data", json.RawMessage(res.Json)).With("time", res.Time.AsTime()).
		With("arriveTime", res.ArriveTime.AsTime()).With("owner", res.Owner).With("rules", rules).With("labels", labels).
		With("repeats", res.Repeats)
	if len(res.Timeline) > 0 {
		o = o.With("timeline", timelineOf(res.Timeline))
	}
	if len(res.Verdicts) > 0 {
		o = o.With("verdicts", verdictsOf(res.Verdicts))
	}
	return o
}

func verdictsOf(given []*appv1.GivenVerdict) []Object {
	verdicts := make([]Object, len(given))
	for i, v := range given {
		verdicts[i] = Object{}.With("time", v.Time.AsTime()).With("verdict", v.Verdict).With("reviewer", v.Reviewer).
			With("reviewerName", v.ReviewerName).With("note", v.Note)
	}
	return verdicts
}

func timelineOf(changes []*appv1.GivenLabel) []Object {
	timeline := make([]Object, len(changes))
	for i, l := range changes {
		timeline[i] = Object{}.With("time", l.Time.AsTime()).With("label", l.Name).With("value", l.Value)
		if l.Amount != nil {
			timeline[i] = timeline[i].With("amount", *l.Amount)
		}
	}
	return timeline
}

// labelsOf returns the labels of a shown item, or for "" those of the event itself.
func labelsOf(all []*appv1.GivenLabel, item string) Object {
	labels := Object{}
	for _, l := range all {
		if l.Item == item {
			labels = labels.With(l.Name, Object{}.With("value", l.Value).With("time", l.Time.AsTime()))
		}
	}
	return labels
}
