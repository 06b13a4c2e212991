package entitykind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/tallykind"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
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
		lookups = append(lookups, trainerkind.SamplerLookup(key, l.Id))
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
	key := plan.CaseKey(app.RegistryRef(r.Key()).Key, event.Type, id)
	routing.Preselected, routing.Indexed = true, r.isWhole()
	for _, l := range routing.Expected {
		if l.Item != 0 {
			evidence := eval.EvidenceOf(key, l.Item, &pb.Open{Time: r.stored.Time})
			l.Weight = evidence.Preselect(trainerkind.SamplerOf(r.Reader, l.Label), l.Probability)
			routing.Indexed = routing.Indexed && l.Weight == 0
		}
	}
}

func (v ownerVersion) countList(t *grains.Turn, e *pb.Event) {
	count, ranking := tallykind.ListCount(e), e.Ranked.Ranking
	count.Lists, count.Items = 1, int64(len(ranking.Items))
	count.Degraded = int64(min(1, len(ranking.Unavailable)))
	count.Failed = int64(min(1, len(ranking.Failed)))
	if ranking.Fallback {
		count.Fallbacks = 1
	}
	if v >= correctable && e.Ranked.Unit != 0 {
		count.Units, count.ListsWithUnit = []uint32{e.Ranked.Unit}, 1
	}
	tallykind.SendListCount(t, count)
}
