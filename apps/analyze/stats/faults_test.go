package stats

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/faults"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const optionalFields = `
app: shop
edition: 2
events:
  order: {fields: {at: time, item: string, kind: string, cents: int, coupon: int, tip: int}, time: at}
  home: {fields: {id: string, category: string, most: int, least: int, user: string}, id: id}
  report: {fields: {order: string, reason: string}}
  login: {fields: {user: string}}
labels:
  fraud: {of: order, by: report.order, where: "!has(reason) || reason == 'fraud'"}
entities:
  item: {key: item, features: {kind: {last: order.kind}, sold: {count: order}}}
  user: {key: user, features: {logins: {count: login}}}
derive: {tipped: has(tip), regular: has(user) && user.logins > 1}
decide:
  order: {rules: [{name: large, when: has(item) && has(coupon) && cents > 9, then: review}]}
rank:
  home:
    each: item
    from: [{current: item.sold, match: {item.kind: category}}]
    where: item.sold > least && (!has(most) || item.sold < most)
`

func TestOptionalFieldsAreListedOnlyIfRaised(t *testing.T) {
	file, err := spec.Parse(optionalFields)
	if err != nil {
		t.Fatal(err)
	}
	shop, err := plan.Draft(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		event   string
		missing []int64 // of 200 events in each report
		want    string
	}{
		{"order", []int64{200, 200}, "item kind cents"},
		{"order", []int64{0, 200}, "at item kind cents coupon tip"},
		{"home", []int64{200, 200}, "least"},
		{"report", []int64{200, 200}, "order"},
		{"login", []int64{200, 200}, "user"},
	} {
		state := &pb.Faults{}
		for _, missing := range c.missing {
			report := &pb.FaultReport{Event: c.event}
			for _, f := range shop.Active.Event(c.event).Fields {
				report.Counts = append(report.Counts,
					&pb.FaultCount{Fault: appv1.Fault_FAULT_MISSING_FIELD, Name: f.Name, Total: 200, Count: missing})
			}
			faults.Add(state, report, start.UnixMicro())
		}
		got := strings.Join(spec.Names(Faults(shop, state, start)), " ")
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
