package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func orderWith(t *testing.T, features string) *Event {
	return compileText(t, `
app: s
edition: 2
events: {order: {replaces: true, fields: {user: string, items: [string], lines: [{sku: int, price: double}]}}}
entities: {user: {key: user, features: {`+features+`}}}`).Event("order")
}

func TestAggregatesOfLists(t *testing.T) {
	cases := [][2]string{
		{"last: order.items", "<nil>"},
		{"first: order.items", "[a b]"},
		{"last: order.items, n: 3", "[c b b]"},
		{"last: order.lines.sku, where: size(items) == 2", "[-9]"},
		{"top: order.items", "b"},
		{"distinct: order.items", "3"},
		{"count: order.items", "4"},
		{"last: order.lines.sku", "[-3 1]"},
		{"last: order.lines.price", "[0.25]"},
		{"first: order.lines.sku", "[1 2]"},
		{"sum: order.lines.price", "3.75"},
		{"min: order.lines.sku", "-3"},
	}
	features := ""
	for i, c := range cases {
		features += fmt.Sprintf("f%d: {%s}, ", i, c[0])
	}
	order, user := orderWith(t, features), &pb.Entity{}
	for at, text := range []string{
		`{"items":["a",null,"b"]}`,
		`{"items":["b","c"],"lines":[{"sku":1,"price":1.5},{"sku":2,"price":2}]}`,
		`{"items":["x"],"lines":[{"sku":-9}],"delisted":true}`,
		`{"lines":[{"sku":-3},{"sku":1,"price":0.25}]}`,
	} {
		var b aggregate.Builder
		order.Targets[0].Sample(&b, order.Read(text), Fact{}, int64(at), 0)
		aggregate.Of(user).Apply(b.Update)
	}
	for i, c := range cases {
		got, precision := EvaluateFor(user, order.Targets[0].Queries[i], 9, 9)
		if fmt.Sprint(got) != c[1] || precision != aggregate.Exact {
			t.Errorf("%s: got %v with precision %d, want %s", c[0], got, precision, c[1])
		}
	}
}

func TestCheckOfListsAndDelistings(t *testing.T) {
	order := orderWith(t, "a: {top: order.items}, b: {last: order.items}")
	items := func(n, length int) string {
		return `{"items":[` + strings.Repeat(`"`+strings.Repeat("x", length)+`",`, n) + `null]}`
	}
	for want, text := range map[string]string{
		"<nil>":                    items(maxElements, 36),
		"items: has 1001 elements": items(maxElements+1, 1),
		"add over 64 KiB":          items(maxElements, 60),
		"user: is missing":         `{"delisted":true}`,
	} {
		_, fault := order.Check(text, time.Now())
		if !strings.Contains(fmt.Sprint(fault), want) {
			t.Errorf("got %v, want %s", fault, want)
		}
	}
}
