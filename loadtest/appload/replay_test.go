package appload

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
)

func TestReplayRenewsIDsAndTimes(t *testing.T) {
	s, err := spec.Parse(`app: shop
edition: 2
events:
  payment: {fields: {id: {type: string, from: data.id}, at: time, opened: time, card: string, cart: string},
    id: id, time: at}
  cart: {fields: {cart: string}, id: cart}
  charge: {fields: {id: string, attempt: string}, id: id, alias: {of: payment, id: attempt, as: id}}
  dispute: {fields: {charge: string}}
labels: {fraud: {of: payment, by: dispute.charge}}
entities:
  card: {key: card, features: {frauds: {count: fraud}}}
  basket: {key: cart, features: {tries: {count: payment}, opened: {count: cart}}}`)
	if err != nil {
		t.Fatal(err)
	}
	payment := func(id string) Row {
		return Row{"payment", `{"data":{"id":"` + id + `"},"at":"2020-01-02T00:00:00Z","opened":"2020-01-01T00:00:00Z",` +
			`"card":"ada","cart":"k1","note":"kept"}`, time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)}
	}
	started := time.Now().Truncate(time.Microsecond)
	f, err := NewFeed(s, Options{Run: 1, Replay: [][]Row{
		{{Event: "dispute", JSON: `{"charge":"ch2"}`}, {Event: "dispute", JSON: `{"charge":"lost"}`}},
		{{Event: "charge", JSON: `{"id":"ch2","attempt":"p2"}`}},
		{{Event: "cart", JSON: `{"cart":"k1"}`}},
		{payment("p1"), payment("p2")},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for range 2 {
		var order []string
		sent := map[string][]gjson.Result{}
		for range 6 {
			e, _ := f.Next()
			f.prepare(e)
			order = append(order, e.kind.Name)
			sent[e.kind.Name] = append(sent[e.kind.Name], gjson.Parse(e.json()))
		}
		if got := strings.Join(order, " "); got != "payment cart dispute payment charge dispute" {
			t.Fatalf("the order is %s", got)
		}
		p, charge := sent["payment"][1], sent["charge"][0]
		if charge.Get("attempt").Str != p.Get("data.id").Str ||
			sent["dispute"][1].Get("charge").Str != charge.Get("id").Str ||
			p.Get("cart").Str != sent["cart"][0].Get("cart").Str {
			t.Errorf("a reference is broken: %v", sent)
		}
		at := p.Get("at").Time()
		if at.Before(started) || at.Sub(p.Get("opened").Time()) != 24*time.Hour || p.Get("card").Str != "ada" ||
			p.Get("note").Str != "kept" {
			t.Errorf("got %s", p)
		}
		ids = append(ids, sent["payment"][0].Get("data.id").Str, p.Get("data.id").Str, charge.Get("id").Str,
			p.Get("cart").Str)
	}
	slices.Sort(ids)
	if len(slices.Compact(slices.Clone(ids))) != 8 || !strings.HasPrefix(ids[0], "load-") ||
		!strings.HasPrefix(ids[7], "load-") {
		t.Errorf("the ids are not all new: %v", ids)
	}
	if got := f.TakeTraffic(); got.References != 6 || got.Unmatched != 2 ||
		!strings.Contains(strings.Join(got.LeftOut, ""), "through the files 2 times") {
		t.Errorf("got %+v", got)
	}
}
