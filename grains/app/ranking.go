package app

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A gateway makes a list and sends it with its event, so no turn reads the items. All its items share one case.

// rankingLookups names the samplers of the items' labels.
func rankingLookups(key string, p *plan.App, stored *pb.Event) (lookups []grains.Lookup) {
	shown := p.Active.Event(spec.ShownEvent(stored.Type))
	if shown == nil {
		return nil
	}
	for _, l := range shown.Labels {
		lookups = append(lookups, samplerLookup(key, l.Id))
	}
	return lookups
}

// routeRanking preselects the items of a list. As in [router.index], the case gets no copy unless a trainer needs one.
func (r *router) routeRanking(id string) {
	event, routing := r.event.Event, r.routing
	routing.Ranked = true
	if !r.first || progressOf(routing) != settled || r.plan.Pending != nil {
		return
	}
	key := plan.CaseKey(appRef(r.Key()).Key, event.Type, id)
	routing.Preselected, routing.Indexed = true, r.isWhole()
	for _, l := range routing.Expected {
		if l.Item != 0 {
			evidence := eval.EvidenceOf(key, l.Item, &pb.Open{Time: r.stored.Time})
			l.Weight = evidence.Preselect(samplerOf(r.Reader, l.Label), l.Probability)
			routing.Indexed = routing.Indexed && l.Weight == 0
		}
	}
}

func hasRoomFor(s *pb.Case, label *pb.Label) bool {
	unshown := 0
	for _, v := range s.Verdicts {
		if v.Label == label.Id && v.Item == label.Item {
			return true
		} else if !v.Open {
			unshown++
		}
	}
	return unshown < eval.MaxItemLabels
}

func listCount(e *pb.Event) *pb.ListCount {
	ranking := e.Ranked.Ranking
	return &pb.ListCount{Event: e.Type, Assignment: e.Ranked.Assignment, Variant: ranking.Variant,
		FirstVersion: ranking.Version, LastVersion: ranking.Version}
}

func (v ownerVersion) countList(t *grains.Turn, e *pb.Event) {
	count, ranking := listCount(e), e.Ranked.Ranking
	count.Lists, count.Items = 1, int64(len(ranking.Items))
	count.Degraded = int64(min(1, len(ranking.Unavailable)))
	count.Failed = int64(min(1, len(ranking.Failed)))
	if ranking.Fallback {
		count.Fallbacks = 1
	}
	if v >= correctable && e.Ranked.Unit != 0 {
		count.Units, count.ListsWithUnit = []uint32{e.Ranked.Unit}, 1
	}
	sendListCount(t, count)
}

// sendListCount keeps each group in one tally, so an unavailable tally leaves the rates unbiased.
func sendListCount(t *grains.Turn, count *pb.ListCount) {
	t.Send(TallyKind+"/"+TallyKey(appRef(t.Key()).Key, int(count.Assignment.Group%Tallies)), count)
}
