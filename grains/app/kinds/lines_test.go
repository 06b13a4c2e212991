package kinds

import (
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestRecheckKeepsTheLinesOfTheActiveVersion(t *testing.T) {
	const source = `
app: shop
events:
  sale: {fields: {card: string, items: [{sku: string}]}}
  line: {each: sale.items}
entities:
  card: {key: card, features: {n: {count: line}}}
`
	c := newMemoryCluster(t)
	c.apply(source)
	c.SetUnavailable(app.RegistryGrain("shop"))
	json := `{"card":"a","items":[` + strings.Repeat(`{"sku":"tea"},`, 1000) + `{"sku":"tea"}]}`
	c.publish(app.EntityGrain("shop/card/a"), grainstest.Event{Message: &pb.Event{Type: "sale", Json: json}})
	c.SetUnavailable()
	c.apply(strings.NewReplacer("  line:", "  part:", "line}", "part}, sales: {count: sale}").Replace(source))
	c.Advance(time.Hour)

	p, err := plan.Of(c.app())
	if err != nil {
		t.Fatal(err)
	}
	now := c.Now().UnixMicro()
	n, _ := plan.EvaluateFor(c.entity("shop/card/a"), p.Active.Entity("card").Queries[0], now, now)
	if p.Pending == nil || n != int64(1001) {
		t.Errorf("the active version counts %v lines, want 1001", n)
	}
}
