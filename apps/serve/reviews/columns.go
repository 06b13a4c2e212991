package reviews

import (
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

func liveScore(d *appv1.Decision) *float64 {
	for _, score := range d.Scores {
		if !score.Shadow && score.Value != nil {
			return score.Value
		}
	}
	return nil
}

// addColumns reads an event as the app's active version does, so a change of amount or show applies to all cases.
func addColumns(c *reviewv1.Case, a *plan.App, o *pb.Open) {
	event := a.Active.Event(o.Event.Type)
	if event == nil {
		return
	}
	row := event.DefaultTime(event.Read(o.Event.Json), o.Time)
	field := event.Amount()
	var show []string
	if event.Decider != nil {
		show = event.Decider.Show
	}
	if len(show) > 0 || field.Column >= len(event.Fields) {
		row = event.Widen(row)
		event.SetJournaled(row, make([]aggregate.Precision, len(row)), o.Judgment.Values)
	}
	currency, usable := field.Currency(row)
	c.AmountField, c.Currency = field.Field, currency
	if amount, ok := field.Of(row); ok && usable {
		c.Amount = &amount
	}
	for _, name := range show {
		c.Shown = append(c.Shown, &reviewv1.Shown{Name: name, Value: plan.ToProto(row[spec.Index(event.Columns, name)])})
	}
}

// keysOf reads an event as the active version does, because the lists match later events by that version's keys.
func keysOf(a *plan.App, o *pb.Open) (keys []*reviewv1.Key) {
	event := a.Active.Event(o.Event.Type)
	if event == nil {
		return nil
	}
	row := event.Read(o.Event.Json)
	for _, t := range event.Targets {
		if key := event.ListKey(row, t.Role); key != "" {
			keys = append(keys, &reviewv1.Key{Entity: t.Name, Role: t.Role, Key: key})
		}
	}
	return keys
}
