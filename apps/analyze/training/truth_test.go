package training

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func decidedAs(e Event, d *appv1.Decision) Event {
	e.Judgment = &pb.Judgment{Decision: d}
	return e
}

func TestStoppedEventsNeverMature(t *testing.T) {
	q := labelledQuery(t, strings.Replace(labelled, "dispute.order", "dispute.order, otherwise: false, after: 1m", 1))
	past := decidedAs(orderAt(4), &appv1.Decision{Outcome: "decline"})
	past.History = true
	events := []Event{
		decidedAs(orderAt(1), &appv1.Decision{Outcome: "renamed", Stopped: true}),
		decidedAs(orderAt(2), &appv1.Decision{Outcome: "decline"}), // as an earlier release stored it
		decidedAs(orderAt(3), &appv1.Decision{Outcome: "decline", Stopped: true}),
		{Type: "bad_label", JSON: `{"id":"o3","at":35,"value":false}`},
		past,
		decidedAs(orderAt(5), &appv1.Decision{Outcome: "ship", Holdout: &appv1.Holdout{Weight: 50}}),
		orderAt(100),
	}
	var got []string
	for row, err := range q.Rows(t.Context(), all(events)) {
		if err != nil {
			t.Fatal(err)
		}
		_, known := row.Truth(q.Event, 0)
		got = append(got, fmt.Sprint(row.Stopped(q.Event), known, row.Weight()))
	}
	want := "true false 1; true false 1; true true 1; false true 1; false true 50; false false 1"
	if strings.Join(got, "; ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
