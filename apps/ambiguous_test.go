package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const ambiguousID = `several sale events have the id "1"`

func (r *rig) wantAmbiguous(event, json string) {
	r.t.Helper()
	_, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: []string{json}})
	if !strings.Contains(fmt.Sprint(err), ambiguousID) {
		r.t.Fatalf("%s: got %v, want a refusal", json, err)
	}
}

// storeLabel skips the check of the label's id, as earlier releases did.
func (r *rig) storeLabel(event, json string) {
	r.t.Helper()
	r.ahead.Add(int64(time.Minute))
	declared := r.app().Event(event)
	owner := app.EntityGrain(declared.OwnerKey(declared.Read(json), xxhash.Sum64String(json)))
	_, err := r.Grains.CommitToAll(r.t.Context(), &pb.Event{Type: event, Json: json}, owner)
	r.must(err)
	r.must(r.Barrier.AwaitAll(r.t.Context()))
}

func TestLabelOfASharedIDIsRefusedUntilOneEventIsRetracted(t *testing.T) {
	for owner, blamed := range map[string][2]int{"card/ada": {0, 1}, "card/stolen": {1, 0}} {
		runInBubble(t, owner, func(t *testing.T) {
			r := newLabelRig(t, 2, labelled("")+decides)
			r.sendAs("sale", true, saleOf(1, "ada", "x", 1))
			r.sendAs("sale", true, saleOf(1, "stolen", "y", 1))
			r.wantAmbiguous("report", `{"sale":"1","fraud":true}`)
			r.wantAmbiguous("fraud_label", `{"id":"1"}`)
			r.want("frauds", 0, "x", "y")

			_, err := r.Retractions.RetractEvents(t.Context(),
				&appv1.RetractEventsRequest{App: "a", Event: "sale", Ids: []string{"1"}, Owner: owner})
			r.must(err)
			r.report(1)
			r.want("frauds", blamed[0], "x")
			r.want("frauds", blamed[1], "y")
		})
	}
}

func TestRetryOfALabelIsNotAmbiguous(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, labelled("")+decides)
		label := &appv1.SendEventsRequest{App: "a", Event: "fraud_label", Events: []string{`{"id":"1"}`}, BatchId: "b"}
		for retries, card := range []string{"ada", "bob"} {
			r.sendAs("sale", true, saleOf(1, card, "x", 1))
			res, err := r.Send(t.Context(), label)
			if err != nil || len(res.Duplicates) != retries {
				t.Fatalf("after the sale of %s: got %v, %v", card, res, err)
			}
		}
	})
}

func TestLabelOfAnAliasOfASharedIDIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, strings.Replace(labelled(""), "  report:",
			"  paid: {fields: {sale: string, charge: string}, alias: {of: sale, id: sale, as: charge}}\n  report:", 1))
		r.sendAs("sale", true, saleOf(7, "ada", "x", 1), saleOf(7, "stolen", "y", 1))
		r.sendAs("paid", true, `{"sale":"7","charge":"1"}`)
		r.wantAmbiguous("fraud_label", `{"id":"1"}`)
	})
}

func TestDeliveryRejectsOnlyTheAmbiguousLabel(t *testing.T) {
	events := []ordered.Event{
		{Type: "sale", JSON: saleOf(1, "ada", "x", 1)},
		{Type: "report", JSON: `{"sale":"1","fraud":false}`},
		{Type: "sale", JSON: saleOf(1, "stolen", "y", 1)},
		{Type: "report", JSON: `{"sale":"1","fraud":true}`},
		{Type: "sale", JSON: saleOf(2, "bob", "z", 1)},
		{Type: "sale", JSON: saleOf(2, "bob", "z", 1)},
		{Type: "report", JSON: `{"sale":"2","fraud":true}`},
	}
	for _, route := range []string{"subscription", "webhook"} {
		runInBubble(t, route, func(t *testing.T) {
			r := newLabelRig(t, 2, labelled("")+decides)
			var results []actors.Result
			var err error
			if route == "webhook" {
				results, err = r.Ingest.DeliverTyped(t.Context(), "a", events, ingest.Delivering{Router: r.Grains.Router})
			} else {
				results, err = r.Ingest.DeliverInOrder(t.Context(), "a", events)
			}
			r.must(err)
			for i, result := range results {
				if (result.Outcome == actors.Folded) == (i == 3) || i == 3 && !strings.Contains(result.Reason, ambiguousID) {
					t.Errorf("event %d: got %v %s", i, result.Outcome, result.Reason)
				}
			}
		})
	}
}
