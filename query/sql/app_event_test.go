package sql

import (
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/history/scan"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A view reads all records of an app, so its table must drop those that the scan of a statement never returns.
func TestEventTablesAdmitOnlyTheirOwnRecords(t *testing.T) {
	s, err := spec.Parse(`{app: a, entities: {k: {key: k, features: {n: {count: pay}}}}, labels: {fraud: {of: pay}},
events: {pay: {fields: {id: string, k: int}, id: id}, login: {fields: {k: int}}}}`)
	if err != nil {
		t.Fatal(err)
	}
	compiled, err := appplan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	a := App{App: &registry.App{State: &pb.App{Created: 10, Active: compiled.Active.Version}, App: compiled}}
	labelled := &pb.Routing{Id: "1", RowLabels: []*pb.RowLabel{{Name: "fraud"}}}
	for name, c := range map[string]struct {
		table   string
		event   *pb.Event
		routing *pb.Routing
		want    bool
	}{
		"event":                      {"pay", &pb.Event{Type: "pay"}, &pb.Routing{Applied: 10}, true},
		"event of a deleted app":     {"pay", &pb.Event{Type: "pay"}, &pb.Routing{Applied: 9}, false},
		"empty mark":                 {"pay", &pb.Event{Type: "pay", Mark: &pb.Mark{}}, &pb.Routing{}, false},
		"label of a row":             {"fraud_label", &pb.Event{Type: "pay"}, labelled, true},
		"label of its earlier event": {"fraud_label", &pb.Event{Type: "login"}, labelled, false},
	} {
		row := scan.Row{Type: wire.EventMessage, Outcome: scan.Applied}
		row.Data, _ = c.event.MarshalVT()
		row.Value, _ = c.routing.MarshalVT()
		if got := a.eventTable(a.Active.Event(c.table)).Admits(&row); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
