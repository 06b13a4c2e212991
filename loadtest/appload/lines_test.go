package appload

import (
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestTimersLinesAndSessions(t *testing.T) {
	t.Parallel()
	const source = `
app: shop
edition: 2
events:
  order: {fields: {id: string, at: time, user: string, items: [{sku: string, count: int}]}, id: id, time: at}
  payment: {fields: {at: time, user: string}, time: at}
  unpaid: {after: order, wait: 1s, per: user, unless: payment}
  line: {each: order.items}
entities:
  user:
    key: user
    features:
      orders: {count: order, over: 1d, ahead: 1d}
      unpaid: {count: unpaid}
      units: {sum: line.count}
      burst: {count: order, over: 1d, session: 1m}
      open: {count: order, over: 1d, since: payment}
  product: {key: sku, features: {sold: {sum: line.count}}}
`
	server, c := testapp.Serve(t)
	c.Apply(source)
	s, _ := spec.Parse(source) // Apply has checked it
	f, err := NewFeed(s, Options{Run: 1, Keys: 10, Verify: 10, Late: 0.3})
	if err != nil {
		t.Fatal(err)
	}
	load := send(t, f, server.Conn, 200)
	r := verify(t, f, server.Conn, time.Minute)
	if load.Acknowledged != 200 || r.Wrong > 0 || r.Values != 10 || len(r.Skipped) != 5 {
		t.Errorf("got %+v and %+v", load, r)
	}
	for _, e := range f.recent {
		if text := e.json(); strings.Count(text, `"sku":`) != strings.Count(text, `"sku":"load-1-`) {
			t.Fatalf("a line has a key from outside the run: %s", text)
		}
	}
}
