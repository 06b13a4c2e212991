package kinds

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestDelayedDecisionOnHistoryIsIncomplete(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(decidingShop)
	c.SetUnavailable(app.RegistryGrain("shop"))
	sale := &pb.Event{Type: "sale", Json: `{"id":"1","card":"a","till":"t"}`, History: true}
	c.publish(app.EntityGrain("shop/card/a"), grainstest.Event{Message: sale})
	c.SetUnavailable()
	c.Advance(time.Hour)
	judgment := c.State(app.CaseGrain("shop/sale/1")).(*pb.Case).Opened.Judgment
	if got := summary(c.saleType(), judgment); got != "review [] [0 0 0] incomplete [0 1 2]" {
		t.Errorf("got %s", got)
	}
}
