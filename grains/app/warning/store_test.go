package warning

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

const orders = `app: a
events:
  order: {fields: {id: string, card: string, items: [{sku: string}]}, id: id}
  item: {each: order.items}
labels: {fraud: {of: order}}
entities: {card: {key: card, features: {n: {count: order}}}}`

func TestNewFieldsHaveNoStoredValues(t *testing.T) {
	whole := strings.Replace(orders, "id: id", "id: id, store: all", 1)
	for _, c := range [][]string{
		{"for order.ip, because", orders, "card: string", "card: string, ip: string"},
		{"for order.items.qty, because", orders, "sku: string", "sku: string, qty: int"},
		{"for order.card, because", orders, "card: string", "card: {type: string, from: method.card}"},
		{"", orders, "card: string", "card: {type: string, from: [method.card, card]}"},
		{"", orders, "card: string", "card: string, n: {type: int, value: size(items)}"},
		{"", whole, "card: string", "card: string, ip: string"},
	} {
		app := stored(t, c[1])
		got := OfNewFields(app.Active.Spec, edited(t, app, c[1], c[2:]...).Spec)
		if len(got) != min(1, len(c[0])) || !strings.Contains(fmt.Sprint(got), c[0]) {
			t.Errorf("%q: got %q, want %q", c[2:], got, c[0])
		}
	}
}

func TestHarmsOfStoringLessOrMore(t *testing.T) {
	asked, released := stored(t, strings.Replace(orders, "id: id", "id: id, store: all", 1)), stored(t, orders)
	released.Active.Spec.Defaults = 0
	for _, e := range released.Active.Spec.Events {
		e.StoreDeclared = false
	}
	current := stored(t, orders)
	next := compile(t, current.Active)
	sample := func(json string) Sampler {
		return func(string) ([]Stored, error) { return []Stored{{JSON: json}}, nil }
	}
	const declared, undeclared = `{ "id": "1" }`, `{"id":"1","cvc":1}`

	// Only an event that the file declares is a harm without any loss, and only with the new defaults.
	got, _ := OfMeaning(compile(t, released.Active), next, sample(declared))
	if len(got) != 1 || !strings.Contains(got[0], "of order events are no longer stored") {
		t.Errorf("got %q", got)
	}
	got, _ = OfMeaning(compile(t, asked.Active), next, sample(declared))
	if got != nil {
		t.Errorf("got %q", got)
	}
	got, _ = OfMeaning(compile(t, asked.Active), next, sample(undeclared))
	if len(got) != 2 || !strings.Contains(got[1], spec.LabelEvent("fraud")+" events") {
		t.Errorf("got %q", got)
	}

	got = Harms(current, compile(t, released.Active))
	if len(got) != 1 || !strings.Contains(got[0], "order events are stored with their undeclared members again") {
		t.Errorf("got %q for a rollback", got)
	}
	got = Harms(current, compile(t, asked.Active))
	if got != nil {
		t.Errorf("got %q for store: all", got)
	}
}
