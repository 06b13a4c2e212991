package apps_test

import (
	"testing"

	"github.com/granary-dev/granary/gateway/answer"
)

func TestLaterPagesWaitForTheUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, `
app: a
edition: 2
events: {home: {fields: {card: string}}, sale: {fields: {shop: string}}}
entities: {shop: {key: shop, features: {sales: {count: sale}}}}
rank: {home: {each: shop, from: request}}`)
		const second = `{"items":["a","b"],"offset":1}`
		r.wantList(second, "b")
		r.Grains.Catalog = r.Grains.Catalog.WithActive(func(string) uint32 { return 2 })
		r.wantList(`{"items":["a","b"],"offset":0}`, "a b")
		_, err := r.tryRank(second)
		if err == nil || answer.Of(err).Reason != answer.UpgradePending {
			t.Errorf("got %v, want %s", err, answer.UpgradePending)
		}
	})
}
