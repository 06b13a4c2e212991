package app

import (
	"testing"

	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestAPublisherSeesOnlyWhatIsRanked(t *testing.T) {
	v := &appv1.AppVersion{Spec: &appv1.Spec{Rank: []*appv1.RankSpec{{Name: "home", Each: "item", Where: "item.stock > 0",
		Sources: []*appv1.RankSource{{Name: "shelf.fresh"}}, Variants: []*appv1.Variant{{Score: "item.margin"}}}}}}
	forPublisher(v)
	if !proto.Equal(v.Spec.Rank[0], &appv1.RankSpec{Name: "home", Each: "item"}) {
		t.Errorf("got %v", v)
	}
}
