package plan

import (
	"slices"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func withEvent(app, event string) *pb.Version {
	return &pb.Version{Spec: &appv1.Spec{App: app, Events: []*appv1.EventSpec{{Name: event}}}}
}

func TestDecisionTablesTakeNoReleasedName(t *testing.T) {
	tables := Tables([]*pb.App{{Created: 1, Active: withEvent("a", "b")},
		{Created: 2, Active: withEvent("a_b", "decisions")}})
	first := slices.IndexFunc(tables, func(t Table) bool { return t.Short() == "a_b_decisions" })
	if got := tables[first].Qualified(); got != "app:a_b/decisions" {
		t.Errorf("%s has the name", got)
	}
}

func TestStoredCollisionKeepsItsOrder(t *testing.T) {
	mart := &pb.App{Created: 1, Active: withEvent("mart", "eu_pay")}
	eu := &pb.App{Created: 2, Active: withEvent("mart_eu", "pay")}
	for i, step := range []struct {
		app         *pb.App
		event, want string
	}{{eu, "pay", "mart"}, {mart, "eu_pay", "mart"}, {mart, "other", "mart_eu"}, {mart, "eu_pay", "mart_eu"}} {
		next := withEvent(step.app.Active.Spec.App, step.event)
		step.app.TableDates = DateTables(step.app, next.Spec, int64(10+i))
		step.app.Active = next
		tables := Tables([]*pb.App{eu, mart})
		first := slices.IndexFunc(tables, func(t Table) bool { return t.Short() == "mart_eu_pay" })
		if got := tables[first].App; got != step.want {
			t.Errorf("step %d: %s has the name, want %s", i, got, step.want)
		}
	}
}
