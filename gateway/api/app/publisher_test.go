package app

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestAPublisherSeesOnlyWhatIsRanked(t *testing.T) {
	v := &appv1.AppVersion{Spec: &appv1.Spec{Rank: []*appv1.RankSpec{{Name: "home", Each: "item", Where: "item.stock > 0",
		Sources: []*appv1.RankSource{{Name: "shelf.fresh"}}, Variants: []*appv1.Variant{{Score: "item.margin"}}}}}}
	forPublisher(v)
	if !proto.Equal(v.Spec.Rank[0], &appv1.RankSpec{Name: "home", Each: "item"}) {
		t.Errorf("got %v", v)
	}
}

func TestPublisherKnowsWhatACatalogueDescribes(t *testing.T) {
	parsed, err := spec.Parse(`
app: a
edition: 2
events: {catalog: {fields: {item: string, stock: int}, replaces: true}, home: {fields: {visitor: string}}}
entities: {item: {key: item, features: {stock: {last: catalog.stock}, rows: {count: catalog}}}}
rank: {home: {each: item, from: {current: item.rows}, where: item.stock > 0}}`)
	if err != nil {
		t.Fatal(err)
	}
	v := &appv1.AppVersion{Spec: parsed}
	forPublisher(v)
	compiled, err := plan.Compile(plan.Resolve(&entityv1.App{}, v.Spec, 1).Version)
	if err != nil {
		t.Fatal(err)
	}
	items, _ := compiled.Event("catalog").Subject()
	if items == nil || strings.Join(spec.Names(items.Features), " ") != "stock catalog_delisted" {
		t.Errorf("a publisher gets %v", v.Spec.Entities)
	}
}
