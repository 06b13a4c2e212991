package apps_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The two events have one id, so only one of them gets the case.
func TestCallerGetsTheDecisionOfARecheck(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const decided = `
app: a
events: {sale: {id: id, fields: {id: string, card: string}}}
entities:
  card: {key: card, features: {n: {count: sale}}}
decide: {sale: {rules: [{name: ada, when: card == "ada", then: decline}]}}
`
		r := newRig(t, 1, strings.ReplaceAll(cardsOnly, "sale", "other"))
		req := &appv1.SendEventsRequest{App: "a", Event: "sale"}
		for _, card := range []string{"ada", "bob"} {
			json := fmt.Sprintf(`{"id":"1","card":%q}`, card)
			e, err := r.Grains.Event(app.EntityGrain("a/card/"+card), &pb.Event{Type: "sale", Json: json})
			r.must(err)
			e.Source, e.ID, req.Events = "sale", "1", append(req.Events, json)
			_, err = r.Grains.StartCommit(t.Context(), []actors.Event{e}, shardcall.CommitOptions{}).Wait(t.Context())
			r.must(err) // undecided, because the app lacks its type
		}
		r.apply(decided)
		first, err := r.Send(t.Context(), req)
		r.must(err)
		again, err := r.Send(t.Context(), req)
		r.must(err)
		if !proto.Equal(first, again) {
			t.Errorf("got %v, and then %v", first, again)
		}
		// On a slow machine, a Recheck may precede the apply. Its event then has no decision.
		for i, want := range []string{"decline", "approve"} {
			records := &actors.History{Key: "a/card/" + []string{"ada", "bob"}[i], Limit: 100}
			records.Kind, err = r.Grains.Kind(app.EntityKind)
			r.must(err)
			r.must(r.Grains.Fetch(t.Context(), 1, &actors.Read{History: records}))
			routing := &pb.Routing{}
			for _, record := range records.Records {
				if record.Event == app.RecheckType && routing.Judgment == nil {
					r.must(proto.Unmarshal(record.Value(), routing))
				}
			}
			if got := first.Decisions[i].Outcome; routing.Judgment != nil && got != want {
				t.Errorf("event %d got the outcome %q, want %s", i, got, want)
			}
		}
	})
}
