package apps_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

type historyCounter struct {
	routing.Router
	reads int
}

func (r *historyCounter) Read(shard uint64, read *actors.Read) error {
	if read.History != nil {
		r.reads++
	}
	return r.Router.Read(shard, read)
}

func TestUndoRecomputesManyKeysWithOneScan(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, labelled(amountFeatures))
		shops := []string{"x"}
		for i := range 70 {
			shops = append(shops, fmt.Sprint("s", i))
		}
		sales := func(firstID, cents int) (all []string) {
			for i, shop := range shops {
				all = append(all, saleOf(firstID+i, "ada", shop, cents))
			}
			return all
		}
		r.send(saleOf(1, "ada", "x", 500))
		r.delete("shop", "x")
		r.send(sales(100, 30)...)
		r.sendImported("wrong", "sale", sales(200, 9000)...)
		r.send(sales(weekOfSales, 20)...)
		r.send(sales(2*weekOfSales, 10)...)

		router := &historyCounter{Router: r.Grains.Router}
		r.Grains.Router = router
		r.undoAllPages("wrong")
		if router.reads > 0 {
			t.Errorf("the undo read %d histories of single keys", router.reads)
		}
		r.want("max", 30, shops...)
		r.wantExact(nil, "n sum max last", "3 60 30 10")
	})
}
