package app_test

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// As in the tutorial: an earlier edit has added a feature, and with it an input of the model.
func TestShadowRuleChangesNoOutcomeAfterTheModelHasChanged(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(deciding)
	n := len(sendRounds(c, 0, 750))
	testkit.Eventually(t, "a decision of the model", func() bool {
		n++
		return c.Decide("payment", paymentAt(n, n, n, 990)).Rule == "model"
	})
	active := strings.Replace(deciding, "{tries:", "{all: {count: payment}, tries:", 1)
	c.Apply(active)
	c.AwaitBackfill()

	source := active + "      - {name: trial, when: cents > 5, then: decline, shadow: true}\n"
	res := mustBacktest(t, server.Conn, &appv1.BacktestAppRequest{Source: source})
	r := res.Report
	if len(r.EditChanges) > 0 || r.ActiveVersion != 2 || r.Models[0].Source != "trained" || len(r.Changes) == 0 {
		t.Fatalf("got %v", r)
	}
	var explained uint64
	for _, d := range r.OtherChanges {
		explained += d.Events.Events
		if d.Cause.Kind != "model" || !strings.Contains(d.Cause.Reason, "input card.all") {
			t.Errorf("got %v", d)
		}
	}
	equal(t, fmt.Sprint(explained), fmt.Sprint(len(res.Changed)))
}

func TestBacktestListsDecisionsThatOnlyTheEditChanges(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(deciding)
	c.Send("payment", paymentAt(1, "a", "d", 100))
	c.Apply(deciding + "      - {name: all, when: cents > 5, then: decline}\n")
	const edited = "decline, the rule all was removed, the rule all was added"
	for withEdited, want := range map[bool]string{false: "", true: edited} {
		req := &appv1.BacktestAppRequest{Source: deciding, WithEdited: withEdited}
		var got string
		for _, d := range mustBacktest(t, server.Conn, req).Changed {
			got += d.ActiveOutcome + ", " + d.EditCause.GetReason() + ", " + d.OtherCause.GetReason()
		}
		equal(t, got, want)
	}
}
