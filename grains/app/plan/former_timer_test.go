package plan_test

import (
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A former timer that does not compile would stop its app.
func TestFormerTimersCompile(t *testing.T) {
	file, _, err := spec.CheckWith(`
app: a
edition: 2
events:
  order: {fields: {id: string, at: time, buyer: string, seller: string, items: [{sku: string}]}, id: id, time: at}
  pay: {fields: {mail: {type: string, from: by.mail}, seller: string, buyer: {type: string, value: mail.lowerAscii()}}}
  item: {each: order.items}
  unpaid: {after: order, wait: 1h, per: buyer, where: size(items) > 0, unless: {event: pay, where: mail != ""}}
  escalated: {after: unpaid, wait: 1h, per: seller, unless: pay}
  unsold: {after: item, wait: 1h, per: product}
entities:
  user: {roles: {buyer: buyer, seller: seller}, features: {orders: {count: order}}}
  product: {key: sku, features: {sold: {count: item}}}
`, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	app := &pb.App{Active: plan.Resolve(&pb.App{}, file, 1).Version}
	all := plan.FormerTimersAfter(app, &pb.Version{Spec: &appv1.Spec{}}, 2)
	if len(all) != 3 {
		t.Fatalf("got %d former timers", len(all))
	}
	for _, former := range all {
		_, err := plan.Compile(&pb.Version{Spec: former.Spec})
		if err != nil {
			t.Errorf("%s: %v", former.Timer.Name, err)
		}
	}
}
