package kinds

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/product"
	"github.com/granary-dev/granary/grains/user"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

const pairedItems = `
app: shop
events:
  view: {fields: {visitor: string, item: string, at: time}, time: at}
entities:
  item: {key: item, features: {also: {together: view.item, by: visitor}}}
  visitor: {key: visitor, features: {n: {count: view}}}
`

// view has an owner that is neither the visitor nor the item.
func (c memoryCluster) view(visitor, item any, second int) {
	json := fmt.Sprintf(`{"visitor":"%v","item":"%v","at":%d}`, visitor, item, second)
	c.publish(app.EntityGrain("shop/_events/0"), grainstest.Event{Message: &pb.Event{Type: "view", Json: json}})
}

func TestTogetherHasTheBuiltInWeightsInAnyOrder(t *testing.T) {
	const items = 30
	random := rand.New(rand.NewPCG(1, 2))
	builtIn := memoryCluster{grainstest.NewCluster(t, user.Kind.MustDefine(), product.Kind.MustDefine()), t}
	views := make([][2]int, 300)
	for i := range views {
		views[i] = [2]int{random.IntN(10), random.IntN(items)}
		builtIn.publish(fmt.Sprint("user/", views[i][0]),
			grainstest.Event{Message: &userv1.Rated{Product: fmt.Sprint(views[i][1]), HalfStars: 10}})
	}
	c := newMemoryCluster(t)
	c.apply(pairedItems)
	for _, i := range random.Perm(len(views)) {
		c.view(views[i][0], views[i][1], 1+i)
	}
	for item := range items {
		p, s := builtIn.State(fmt.Sprint("product/", item)).(*productv1.Product), c.entity(fmt.Sprint("shop/item/", item))
		got, want := map[string]uint64{"fans": uint64(s.Series[0].Rest.WholeSum)}, map[string]uint64{"fans": p.Fans}
		for i, key := range s.Series[0].Texts {
			got[key] = uint64(s.Series[0].Values[i])
		}
		for i, key := range p.Similar {
			want[key] = p.SimilarWeights[i]
		}
		if !maps.Equal(got, want) {
			t.Fatalf("item %d: got %v, want %v", item, got, want)
		}
	}
}

func TestTogetherKeepsAndScoresTheStrongest(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(pairedItems)
	for visitor := range 100 {
		c.view(visitor, "a", 1)
		c.view(visitor, max(visitor, 15), 2) // 16 visitors agree, and 84 pairs follow
	}
	p, _ := plan.Of(c.app())
	q := p.Active.Entity("item").Queries[0]
	q = &pb.Query{Series: q.Series, Aggregate: q.Aggregate, N: 100, Scores: true}
	now := c.Now().UnixMicro()
	value, _ := plan.EvaluateFor(c.entity("shop/item/a"), q, now, now)
	list, want := value.([]any), math.Pow(16, 0.75)*(1+32.0/(64+84))/math.Sqrt(100)
	if len(list) != 2*aggregate.MaxTogether || list[0] != "15" || math.Abs(list[1].(float64)-want) > 1e-9 {
		t.Errorf("got %v, want 15 with %v first", list, want)
	}
}

func TestTogetherWithHotKeys(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(pairedItems)
	for _, key := range []string{"shop/visitor/ada", "shop/item/a"} {
		c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: &pb.ReportHot{Hash: app.KeyHash(key)}})
	}
	c.view("ada", "a", 1)
	c.view("ada", "b", 2)
	before := aggregate.OnlyPaired(c.entity("shop/item/a").Series[0])
	c.Advance(time.Second)
	c.expect("item", "a", "[[b]]")
	if !before || aggregate.OnlyPaired(c.entity("shop/item/a").Series[0]) {
		t.Error("the item's own event must arrive through a combiner")
	}
}

func TestTogetherWithRoles(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(strings.NewReplacer("key: item", "roles: {other: visitor, viewed: item}",
		"key: visitor", "roles: {unused: item, viewer: visitor}", "by: visitor", "by: viewer").Replace(pairedItems))
	for i, item := range []string{"a", "ada", "b"} { // the second has one key in both roles
		c.view("ada", item, 1+i)
	}
	c.expect("item", "a", "[[ada b]]")
}

func TestTogetherIgnoresHolds(t *testing.T) {
	var held aggregate.Builder
	held.Add(1, aggregate.Sample{Kind: aggregate.Seen, Time: 1})
	aggregate.Read(&pb.Entity{}, [][]byte{held.Update.Samples}, func(view *pb.Entity) {
		if len(view.Series[0].Times) > 0 {
			t.Errorf("got %v", view)
		}
	})
}

func TestOnlyDampedPairsLeaveOutACrawler(t *testing.T) {
	c := newMemoryCluster(t)
	both := "by: visitor}, damped: {together: view.item, by: visitor, damped: true}"
	c.apply(strings.Replace(pairedItems, "by: visitor}", both, 1))
	for item := range 150 {
		c.view("crawler", item, 1+item)
	}
	c.expect("item", "0", "[[1 2 3 4 5 6 7 8] <nil>]")
}

func TestTogetherPairsTheFirstLinesOfAnOrder(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(`
app: shop
events:
  view: {fields: {item: int}}
  order: {fields: {visitor: string, lines: [{sku: int}]}}
entities:
  item: {key: item, features: {also: {together: order.lines.sku, by: visitor, n: 1}, n: {count: view}}}
  visitor: {key: visitor, features: {n: {count: order}}}
`)
	lines := "{}"
	for sku := range aggregate.MaxLines + 1 {
		lines += fmt.Sprintf(`,{"sku":%d}`, sku)
	}
	order := &pb.Event{Type: "order", Json: `{"visitor":"ada","lines":[` + lines + "]}"}
	c.publish(app.EntityGrain("shop/visitor/ada"), grainstest.Event{Message: order})
	c.expect("item", "0", "[[1] 0]")
	c.expect("item", fmt.Sprint(aggregate.MaxLines), "[<nil> 0]")
	if aggregate.OnlyPaired(c.entity("shop/item/0").Series[0]) {
		t.Error("an ordered item must exist for rankings")
	}
}
