package apps_test

import (
	"context"
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/test/testkit"
)

func TestBackfillTakesSmallStepsBesideCalls(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		events := make([]string, 150)
		for i := range events {
			events[i] = sale(1, i)
		}
		r.send(events...)
		r.apply(withShops)
		var sizes []int
		admit := func(_ context.Context, _ string, sends, _ int) (func(), error) {
			if len(sizes) > 0 && !r.exists(app.EntityGrain("a/shop/63")) {
				t.Error("an advance started before the sends of the last one arrived")
			}
			if sends > 0 {
				sizes = append(sizes, sends)
			}
			return func() {}, nil
		}
		budget := &testkit.Budget{}
		r.must(r.Backfills.Run(pace.With(t.Context(), budget), r.parts()[0], admit))
		if paid := budget.Payments.Load(); !slices.Equal(sizes, []int{64, 64, 22}) || paid < 150+2*3 {
			t.Errorf("advances of %v sends, and %d payments", sizes, paid)
		}
		r.fill(nil)
		r.want("n", 1, "0", "63", "64", "149")
	})
}
