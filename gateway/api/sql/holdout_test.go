package sql_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestSaltedHoldoutAgreesWithPreviewsAndBacktests(t *testing.T) {
	t.Parallel()
	var events []string
	for id := range 80 {
		events = append(events, fmt.Sprintf(`{"id":%d,"at":"2019-07-01","card":"c%d","zip":"0742"}`, id, id%3))
	}
	decide := func() (f *fixture, outcomes []string) {
		server, client := testapp.Serve(t)
		f = &fixture{Client: client, server: server}
		f.Apply(appWithEvents("pay"))
		f.must(f.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: holdingOut,
			Files: []*appv1.ModelFile{{Path: "m.txt", Data: []byte(postcodeModel)}}}))
		for _, d := range f.Send("payment", events...).Decisions {
			outcomes = append(outcomes, d.Outcome)
		}
		return f, outcomes
	}
	_, elsewhere := decide()
	f, outcomes := decide()
	if slices.Equal(outcomes, elsewhere) {
		t.Fatal("another cluster with the same file holds out the same events")
	}

	f.Apply(holdingOut + "# a later version keeps the salt")
	for i, event := range events {
		res, err := f.PreviewEvent(t.Context(), &appv1.PreviewEventRequest{App: "pay", Event: "payment", Json: event})
		f.must(res, err)
		if res.Decision.Outcome != outcomes[i] {
			t.Fatalf("%s: previewed as %s, decided as %s", event, res.Decision.Outcome, outcomes[i])
		}
	}
	stream, err := appv1.NewBacktestServiceClient(f.server.Conn).BacktestApp(t.Context(),
		&appv1.BacktestAppRequest{Source: strings.Replace(holdingOut, "> 0.5", "> 0.6", 1),
			WithChanged: true, WithEdited: true})
	f.must(stream, err)
	for done := false; !done; {
		res, err := stream.Recv()
		f.must(res, err)
		done = res.Report != nil
		if len(res.Changed) > 0 || done && res.Tested != uint64(len(events)) {
			t.Fatalf("the backtest differs: %v", res)
		}
	}
	f.expect(`SELECT * FROM "state:granary.app"`, "INVALID_SQL sql: no such table*")
	f.expect(`SELECT * FROM "events:granary.app"`, "INVALID_SQL sql: no such table*")
}
