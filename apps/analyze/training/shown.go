package training

import (
	"cmp"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// visitShown visits an event for each item of a request's list.
func (c *computation) visitShown(request Event, visit func(Event) error) error {
	if request.Ranked == nil || !c.needs(c.App.Active.Event(spec.ShownEvent(request.Type))) {
		return nil
	}
	stored := &pb.Event{Type: request.Type, Json: request.JSON, Ranked: request.Ranked}
	for i := range request.Ranked.Ranking.Items {
		shown, e := plan.Shown(stored, i), request
		e.Type, e.JSON, e.Position = shown.Type, shown.Json, i+1
		e.Judgment = plan.ShownJudgment(request.Ranked, i)
		err := visit(e)
		if err != nil {
			return err
		}
	}
	return nil
}

// A list is made before its request or any of its items counts. The rows of the items therefore sort before the
// request, whose item is 0, and their samples after it.
const rowOffset = plan.MaxLimit + 1

func itemAt(position int) int64 {
	if position == 0 {
		return 0
	}
	return int64(position - rowOffset)
}

func (o order) position() int { return int(o.item+rowOffset) % rowOffset }

// contribute gives an event to one of its entities.
func (c *computation) contribute(t *plan.Target, fields plan.Row, from contribution) error {
	if from.order.item == 0 {
		return c.addSamples(t, fields, from)
	}
	row, samples := from, from
	row.rowOnly = true
	samples.order.item += rowOffset
	samples.use &^= pastRow | liveRow
	return cmp.Or(c.addSamples(t, fields, row), c.addSamples(t, fields, samples))
}
