// Package stats turns an app's tallies and the samples of its trainers into the figures that users see.
package stats

import (
	"cmp"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Decisions reports all but the models from the merge of an app's tallies.
func Decisions(active *plan.Version, t *pb.Tally, now time.Time) *appv1.GetAppStatsResponse {
	res := &appv1.GetAppStatsResponse{Version: active.Number, Experiments: Experiments(active, t)}
	for _, e := range active.Events {
		if e.Decider != nil {
			d := decisionsOf(res, active.Number, e.Name, e.Labels)
			for _, r := range e.Decider.Rules {
				d.rule(r.Name).Shadow = r.Shadow
			}
		}
	}
	ends := dataEndsOf(t, now)
	for _, v := range t.Versions {
		for _, c := range v.Cells {
			d := decisionsOf(res, v.Number, c.Event, labelsOf(active, c.Event))
			d.add(c, ends, d.hitsOf(c)...)
		}
	}
	slices.SortStableFunc(res.Decisions, func(a, b *appv1.DecisionStats) int { return cmp.Compare(b.Version, a.Version) })
	for _, d := range res.Decisions {
		slices.SortFunc(d.Outcomes, func(a, b *appv1.OutcomeStats) int { return cmp.Compare(a.Outcome, b.Outcome) })
		slices.SortFunc(d.Shadow, func(a, b *appv1.ShadowStats) int {
			return cmp.Or(cmp.Compare(a.Live, b.Live), cmp.Compare(a.Shadow, b.Shadow))
		})
	}
	for _, m := range t.Mismatches {
		if i := slices.IndexFunc(active.Labels, func(l *plan.Label) bool { return l.Id == m.Label }); i >= 0 {
			res.UnmatchedLabels = append(res.UnmatchedLabels, &appv1.NamedCount{Name: active.Labels[i].Name, Count: m.Count})
		} else if m.Label == 0 {
			res.RepeatedIds = append(res.RepeatedIds, &appv1.NamedCount{Name: m.Event, Count: m.Count})
		}
	}
	for _, counts := range [][]*appv1.NamedCount{res.UnmatchedLabels, res.RepeatedIds} {
		slices.SortFunc(counts, func(a, b *appv1.NamedCount) int { return cmp.Compare(a.Name, b.Name) })
	}
	return res
}

func labelsOf(active *plan.Version, event string) []*plan.Label {
	if e := active.Event(event); e != nil {
		return e.Labels
	}
	return nil
}

// findOrAdd returns the first element that matches, or else appends fresh.
func findOrAdd[T any](list *[]*T, fresh *T, matches func(*T) bool) *T {
	if i := slices.IndexFunc(*list, matches); i >= 0 {
		return (*list)[i]
	}
	*list = append(*list, fresh)
	return fresh
}

// decisions collects the cells of one version and type of event.
type decisions struct {
	*appv1.DecisionStats
	labels []*plan.Label
}

func decisionsOf(res *appv1.GetAppStatsResponse, version uint32, event string, labels []*plan.Label) decisions {
	d := decisions{labels: labels}
	fresh := &appv1.DecisionStats{Version: version, Event: event, Total: d.noHits(), Degraded: d.noHits(),
		Stopped: d.noHits(), HeldOut: d.noHits()}
	d.DecisionStats = findOrAdd(&res.Decisions, fresh,
		func(s *appv1.DecisionStats) bool { return s.Version == version && s.Event == event })
	return d
}

func (d decisions) noHits() *appv1.Hits {
	h := &appv1.Hits{}
	for _, l := range d.labels {
		h.Labels = append(h.Labels, &appv1.LabelHits{Label: l.Name})
	}
	return h
}

func (d decisions) rule(name string) *appv1.RuleStats {
	fresh := &appv1.RuleStats{Rule: name, Decided: d.noHits(), Matched: d.noHits(), Failed: d.noHits(),
		Untrained: d.noHits()}
	return findOrAdd(&d.Rules, fresh, func(r *appv1.RuleStats) bool { return r.Rule == name })
}

func (d decisions) outcome(list *[]*appv1.OutcomeStats, name string) *appv1.Hits {
	return findOrAdd(list, &appv1.OutcomeStats{Outcome: name, Hits: d.noHits()},
		func(o *appv1.OutcomeStats) bool { return o.Outcome == name }).Hits
}

func (d decisions) add(c *pb.Cell, ends dataEnds, to ...*appv1.Hits) {
	for _, h := range to {
		h.Count += c.Decisions
		for i, l := range d.labels {
			addLabel(h.Labels[i], c, l, ends)
		}
	}
}

func addLabel(h *appv1.LabelHits, c *pb.Cell, l *plan.Label, ends dataEnds) {
	for _, count := range c.Labels {
		if count.Label == l.Id {
			h.Positives += count.Positives
			h.Negatives += count.Negatives
		}
	}
	if l.OtherwiseFalse {
		matured, immature := tally.Unresolved(c, l.Id, ends.firstImmatureDay(l))
		h.Matured += matured
		h.Immature += immature
	}
}

// hitsOf returns the counts that include a cell.
func (d decisions) hitsOf(c *pb.Cell) []*appv1.Hits {
	switch c.Measure {
	case pb.Measure_MEASURE_MATCHED, pb.Measure_MEASURE_SHADOW_MATCHED:
		r := d.rule(c.Rule)
		r.Shadow = c.Measure == pb.Measure_MEASURE_SHADOW_MATCHED
		return []*appv1.Hits{r.Matched}
	case pb.Measure_MEASURE_FAILED:
		return []*appv1.Hits{d.rule(c.Rule).Failed}
	case pb.Measure_MEASURE_UNTRAINED:
		return []*appv1.Hits{d.rule(c.Rule).Untrained}
	case pb.Measure_MEASURE_DEGRADED:
		return []*appv1.Hits{d.Degraded}
	case pb.Measure_MEASURE_STOPPED:
		return []*appv1.Hits{d.Stopped}
	case pb.Measure_MEASURE_HELD_OUT:
		return []*appv1.Hits{d.HeldOut}
	}
	all := []*appv1.Hits{d.Total, d.outcome(&d.Outcomes, c.Outcome)}
	if c.Rule == spec.BlockList || c.Rule == spec.AllowList {
		all = append(all, findOrAdd(&d.Lists, &appv1.ListStats{Rule: c.Rule, Listed: c.Listed, Hits: d.noHits()},
			func(l *appv1.ListStats) bool { return l.Rule == c.Rule && l.Listed == c.Listed }).Hits)
	} else if c.Rule != "" {
		all = append(all, d.rule(c.Rule).Decided)
	}
	if c.ShadowOutcome == "" {
		return all
	}
	all = append(all, findOrAdd(&d.Shadow, &appv1.ShadowStats{Live: c.Outcome, Shadow: c.ShadowOutcome, Hits: d.noHits()},
		func(s *appv1.ShadowStats) bool { return s.Live == c.Outcome && s.Shadow == c.ShadowOutcome }).Hits)
	if c.ShadowRule != c.Rule { // only a shadow rule can precede the live one
		r := d.rule(c.ShadowRule)
		if all = append(all, r.Decided); c.ShadowOutcome != c.Outcome {
			all = append(all, d.outcome(&r.Changed, c.Outcome))
		}
	}
	return all
}
