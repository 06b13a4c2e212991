package appjson

import appv1 "github.com/granary-dev/granary/proto/granary/app/v1"

// Ranked returns a list as its caller gets it.
func Ranked(res *appv1.RankResponse) Object {
	return returnedRanking(res.Ranking).withFlag("duplicate", res.Duplicate)
}

func returnedRanking(r *appv1.Ranking) Object {
	items := make([]Object, len(r.Items))
	for i, item := range r.Items {
		items[i] = rankedItem(item)
	}
	o := ranking(r, items).withAny("ignored", r.Ignored)
	if r.NextPageToken != "" {
		o = o.With("nextPageToken", r.NextPageToken)
	}
	return o
}

func previewedRanking(res *appv1.PreviewEventResponse) Object {
	missing := make([]Object, len(res.Missing))
	for i, m := range res.Missing {
		missing[i] = missingItem(m)
	}
	return returnedRanking(res.Ranking).With("missing", missing).WithRow(res.Features, res.Row)
}

func missingItem(m *appv1.MissingItem) Object {
	o := Object{}.With("key", m.Key).With("reasons", m.Reasons)
	if m.Score != nil {
		o = o.With("score", *m.Score)
	}
	if len(m.Causes) == 0 {
		return o
	}
	causes := make([]Object, len(m.Causes))
	for i, c := range m.Causes {
		causes[i] = Object{}.With("reason", c.Reason).With("clause", c.Clause).With("detail", c.Detail)
	}
	return o.With("causes", causes)
}

func explainedRanking(r *appv1.Ranking, labels []*appv1.GivenLabel) Object {
	items := make([]Object, len(r.Items))
	for i, item := range r.Items {
		items[i] = rankedItem(item).With("position", int(r.Offset)+i+1).With("sourceScore", item.SourceScore).
			WithRow(r.Features, item.Row).With("labels", labelsOf(labels, item.Key))
	}
	return ranking(r, items).With("candidates", r.Candidates).With("filtered", r.Filtered)
}

func ranking(r *appv1.Ranking, items []Object) Object {
	o := Object{}.With("id", r.Id).With("variant", r.Variant).With("items", items).With("version", int64(r.Version)).
		withFlag("fallback", r.Fallback).withAny("failed", r.Failed).
		withFlag("degraded", len(r.Unavailable) > 0).withAny("unavailable", r.Unavailable)
	if r.Offset > 0 {
		o = o.With("offset", r.Offset)
	}
	return o
}

func rankedItem(item *appv1.RankedItem) Object {
	var score any
	if item.Score != nil {
		score = *item.Score
	}
	return Object{}.With("key", item.Key).With("score", score).With("source", item.Source).
		withFlag("explored", item.Explored).withFlag("pinned", item.Pinned)
}

func (o Object) withFlag(member string, set bool) Object {
	if !set {
		return o
	}
	return o.With(member, true)
}
