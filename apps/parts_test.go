package apps_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// With over 256 shards, a part covers several whose journals have nothing in common.
func TestOnePartReadsSeveralInitialShards(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 4, cardsOnly)
		sales := make([]string, 3*manyShops)
		for i := range sales {
			sales[i] = sale(i%50, i%manyShops)
		}
		r.send(sales...)
		for i := range 20 { // the journals get different lengths
			r.send(sale("ada", fmt.Sprint("other", i)))
		}
		file, err := r.Registry.Parse(t.Context(), withShops, nil, registry.Anyone)
		r.must(err)
		r.must(r.Grains.Ask(t.Context(), app.RegistryGrain("a"), &pb.Apply{Spec: file.Spec, Bounds: []uint64{0}},
			&appv1.ApplyAppResponse{}))
		r.commitOnce()
		r.fill(nil)
		r.wantMany("n", 3)
	})
}
