//go:build !race

package app

import (
	"net/http"
	"net/http/httptest"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestAllocationsOfASingleEvent(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/apps/a/events/payment", nil)
	r.Header.Set("Content-Type", "application/json")
	body, req := []byte(`{"id": "p1", "card": "c1", "cents": 1200}`), &appv1.SendEventsRequest{}
	parse := func() {
		EscapeKey(r.URL)
		_, _ = parseEvents(r, body, req)
	}
	if n := testing.AllocsPerRun(100, parse); n > 2 || len(req.Events) != 1 {
		t.Errorf("parsing %q allocates %v objects, want the text and its list", req.Events, n)
	}
	value := &appv1.Value{Kind: &appv1.Value_IntValue{IntValue: 1200}}
	res := &appv1.SendEventsResponse{Accepted: 1, Decisions: []*appv1.Decision{{Id: "p1", Outcome: "approve", Version: 1,
		Features: []string{"card.spent", "card.most"}, Row: &appv1.FeatureRow{Values: []*appv1.Value{value, value}}}}}
	if n := testing.AllocsPerRun(100, func() { renderEvents(res, false) }); n > 1 {
		t.Errorf("rendering allocates %v objects, want one", n)
	}
}
