package app_test

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const payments = `
app: payments
events:
  payment:
    fields: {id: string, at: time, card: string, device: string, cents: int, country: string, type: string}
    id: id
    time: at
  profile: {fields: {card: string, home: string}}
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d]}
      spend: {avg: payment.cents, over: 30d, where: cents > 0 && type != "refund"}
      countries: {last: payment.country, n: 2}
      home: {last: profile.home}
  device:
    key: device
    features:
      cards: {distinct: payment.card, over: 7d}
derive:
  ratio: cents / card.spend
  abroad: country != card.home
  known: has(card.home)
`

var noon = time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC)

func payment(id, card string, after time.Duration, cents int) string {
	return fmt.Sprintf(`{"id":%q,"at":%q,"card":%q,"device":"d","cents":%d,"country":"c%s","type":"sale"}`,
		id, noon.Add(after).Format(time.RFC3339), card, cents, id)
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFromEventsToFeatures(t *testing.T) {
	t.Parallel()
	_, c := testapp.Serve(t)
	equal(t, c.Apply(payments).Version, uint32(1))
	c.Send("payment", payment("1", "ada", 0, 100), payment("3", "ada", time.Hour, 500), payment("4", "bob", 0, 7))
	req := &appv1.SendEventsRequest{App: "payments", Event: "payment", WaitAll: true,
		Events: []string{payment("2", "ada", time.Minute, 0), payment("1", "ada", 0, 100), payment("3", "ada", 0, 1)}}
	_, err := c.SendEvents(t.Context(), req)
	equal(t, status.Code(err), codes.AlreadyExists)
	stream, err := c.StreamEvents(t.Context())
	equal(t, err, nil)
	equal(t, stream.Send(&appv1.StreamEventsRequest{Batch: req}), nil)
	_, err = stream.Recv()
	equal(t, status.Code(err), codes.AlreadyExists)
	req.ListConflicts = true
	res, err := c.SendEvents(t.Context(), req)
	equal(t, []any{err, res.GetDuplicates(), res.GetConflicts()}, []any{nil, []uint32{0, 1}, []uint32{2}})

	equal(t, c.Features("card", "ada", noon.Add(time.Hour)), map[string]any{"tries_10m": int64(1), "tries_1d": int64(3),
		"spend": 300.0, "countries": []any{"c3", "c2"}, "home": nil})
	equal(t, c.Features("device", "d", noon)["cards"], int64(2))
	equal(t, c.Features("card", "ada", time.Time{})["spend"], nil)

	// This event pushes the earlier ones out of the state, so the past comes from the history.
	c.Send("payment", payment("5", "ada", 400*24*time.Hour, 1))
	equal(t, c.Features("card", "ada", noon.Add(time.Minute))["tries_10m"], int64(2))

	preview, err := c.PreviewEvent(t.Context(), &appv1.PreviewEventRequest{App: "payments", Event: "payment",
		Json: payment("6", "ada", 2*time.Hour, 450)})
	if err != nil {
		t.Fatal(err)
	}
	derived := map[string]any{}
	for i, name := range preview.Features[6:] {
		derived[name] = plan.FromProto(preview.Row.Values[6+i])
	}
	equal(t, derived, map[string]any{"ratio": 1.5, "abroad": nil, "known": false})
}
