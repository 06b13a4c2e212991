package training

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

func TestRowsSeeThePairsOfLists(t *testing.T) {
	parsed, err := spec.Parse(`
app: shop
events: {view: {fields: {item: string}}, order: {fields: {user: string, items: [string]}}}
entities:
  item: {key: item, features: {also: {together: order.items, by: user}, n: {count: view}}}
  user: {key: user, features: {n: {count: order}}}
`)
	if err != nil {
		t.Fatal(err)
	}
	a, err := plan.Draft(parsed)
	if err != nil {
		t.Fatal(err)
	}
	events := []Event{
		{Type: "view", JSON: `{"item":"a"}`, Arrived: second},
		{Type: "order", JSON: `{"user":"ada","items":["a","b"]}`, Arrived: 2 * second},
		{Type: "view", JSON: `{"item":"a"}`, Arrived: 3 * second},
	}
	q := Query{App: a, Event: a.Active.Event("view"), Columns: []int{1}}
	if got, want := strings.Join(lines(t, q, events), " "), "<nil> [b]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRowsSeeOnlyEarlierPairs(t *testing.T) {
	parsed, err := spec.Parse(`
app: shop
events: {view: {fields: {user: string, item: string}}}
entities:
  item: {key: item, ttl: 90d, features: {also: {together: view.item, by: user}}}
  user: {key: user, ttl: 1d, features: {n: {count: view}}}
`)
	if err != nil {
		t.Fatal(err)
	}
	a, err := plan.Draft(parsed)
	if err != nil {
		t.Fatal(err)
	}
	view := func(user, item string, at int64) Event {
		return Event{Type: "view", JSON: fmt.Sprintf(`{"user":%q,"item":%q}`, user, item), Arrived: at * second}
	}
	const expired = 200_000
	events := []Event{view("ada", "a", 1), view("ada", "b", 2), view("bob", "b", 3), view("bob", "c", 4),
		view("ada", "d", expired), view("eve", "b", expired+1)}
	q := Query{App: a, Event: a.Active.Event("view"), Columns: []int{2}}
	for _, history := range []bool{false, true} {
		if history {
			events = asHistory(events)
		}
		if got, want := strings.Join(lines(t, q, events), " "), "<nil> <nil> [a] <nil> <nil> [c a]"; got != want {
			t.Errorf("history %t: got %s, want %s", history, got, want)
		}
	}
}
