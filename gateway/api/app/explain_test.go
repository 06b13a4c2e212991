package app_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestExplainFindsADecisionAtOnce(t *testing.T) {
	_, c := serveGuardedShop(t)
	for i := range 50 {
		sale := fmt.Sprintf(`{"user":"%d","cents":1}`, i)
		res, err := c.SendEvents(t.Context(),
			&appv1.SendEventsRequest{App: "shop", Event: "sale", Events: []string{sale}})
		if err != nil {
			t.Fatal(err)
		}
		want := res.Decisions[0]
		got, err := c.ExplainDecision(t.Context(), &appv1.ExplainDecisionRequest{App: "shop", Id: want.Id})
		if !proto.Equal(got.GetDecision(), want) {
			t.Fatalf("got %v, %v; want %v", got, err, want)
		}
	}
}

func TestExplainOverHTTP(t *testing.T) {
	w, c := serveGuardedShop(t)
	const explain, id = "GET /events/sale/", "a/../b"
	w.expect(explain+id, "", 404, `no sale with the id \"a/../b\" is known`)
	c.Send("fraud_label", `{"id":"a/../b","at":1700000060}`)
	w.expect(explain+id, "", 404, "only a label has arrived")
	c.Send("sale", saleOf(id, 500), `{"id":"x","user":"x","cents":1}`)
	c.Send("sale", `{"id":"a/../b","user":"other","cents":1}`)
	c.Apply(strings.NewReplacer("sales:", "n:", "100", "900", "  sale: {rules", "  visit: {}\n  sale: {rules",
		"entities:", "  visit: {fields: {id: string}, id: id}\nentities:").Replace(guardedShop))

	res, err := c.ExplainDecision(t.Context(), &appv1.ExplainDecisionRequest{App: "shop", Id: id})
	if err != nil {
		t.Fatal(err)
	}
	arrived, _ := res.ArriveTime.AsTime().MarshalJSON()
	w.expect(explain+id, "", 200, "{"+decidedSale(id, true)+`,"event":"sale","data":`+saleOf(id, 500)+
		`,"time":"2023-11-14T22:13:20Z","arriveTime":`+string(arrived)+`,"owner":"user/a/../b",`+
		`"rules":[{"name":"large","when":"cents \u003e 100","then":"decline","shadow":false}],`+
		`"labels":{"fraud":{"value":true,"time":"2023-11-14T22:14:20Z"}},"repeats":1,`+
		`"timeline":[{"time":"2023-11-14T22:14:20Z","label":"fraud","value":true}]}`)

	c.Send("visit", `{"id":"x"}`)
	_, err = c.ExplainDecision(t.Context(), &appv1.ExplainDecisionRequest{App: "shop", Id: "x"})
	if !strings.Contains(fmt.Sprint(err), "the id is that of sale and visit") {
		t.Errorf("an id of two types: %v", err)
	}
	w.expect("GET /events/sael/x", "", 404, `did you mean \"sale\"`)
	w.expect("GET /events/%FF/x", "", 404, "UNKNOWN_EVENT")
	w.expect(explain+"%FF", "", 400, "INVALID_ID")
}
