package spec_test

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

const baskets = `
app: a
events:
  unsent: {after: line, wait: 1h, per: product}
  line: {each: order.items, fields: {twice: {type: int, value: 2 * count}}}
  order:
    id: id
    fields: {id: int, user: string, shop: string, tags: [string], items: [{sku: string, count: int}], fees: [{n: int}]}
entities:
  product: {key: sku, features: {sold: {sum: line.count}}}
  user: {key: user, features: {orders: {count: order}}}
  shop: {key: shop, features: {orders: {count: order}}}
decide: {line: {entity: user}}
`

func TestLineFields(t *testing.T) {
	s, err := spec.Parse(baskets)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(spec.Names(spec.Find(s.Events, "line").Fields), " ")
	if got != "id user shop tags fees sku count line_id twice" || spec.Root(s, "unsent").Owner != "user" {
		t.Errorf("got the fields %s of %v", got, s)
	}
}

func TestLineProblems(t *testing.T) {
	for _, c := range []struct{ old, edit, want string }{
		{"order.items", "order", "each needs an event and its list"},
		{"order.items", "[order.items]", "single value"},
		{"order.items", "ordr.items", `did you mean "order"`},
		{"order.items", "order.itms", `did you mean "items"`},
		{"order.items", "order.tags", "needs a list of objects"},
		{"order.items", "unsent.items", "would cause itself"},
		{"order.items", "order.items, id: id", `"id"`},
		{"  order:", "  fee: {each: unsent.fees}\n  order:", "write each: order.fees"},
		{"sku: string", "sku: string, Shop: string", "both have Shop"},
		{"sku: string", "sku: string, line_id: int", "the id of a line is named line_id"},
		{"value: 2 * count", "required: true", "only computed fields"},
		{"twice", "sku", "sku"},
		{"entity: user", "entity: product", "stored with its order, which lacks the key of product"},
		{"entity: user", "entity: shop", "whose owner is not shop"},
		{"entity: user}", "entity: user}, order: {entity: shop}", "whose owner is not user"},
		{"per: product", "per: product, owner: shop", "unsent is stored with its order"},
		{"sum: line.count", "count: order", "line: {each: order.items}"},
		{"line.count}", "line.count}, n: {count: order}", "line: {each: order.items}"},
		{"decide:", "sources: {s: {by: type, events: {x: line}}}\ndecide:", "line cannot be sent"},
	} {
		_, err := spec.Parse(strings.Replace(baskets, c.old, c.edit, 1))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %q: got %v, want %q", c.edit, err, c.want)
		}
	}
}
