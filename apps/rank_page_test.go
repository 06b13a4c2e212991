package apps_test

import (
	"testing"

	"github.com/granary-dev/granary/internal/problem"
)

func TestOnlyFirstPagesCountAsShortLists(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, `
app: a
edition: 2
events: {home: {fields: {card: string}}, sale: {fields: {shop: string}}}
entities: {shop: {key: shop, features: {sales: {count: sale}}}}
rank: {home: {each: shop, from: request}}`)
		var board problem.Board
		problemsAfter := func(request, list string) []problem.Problem {
			for range 5 {
				for range 20 {
					r.wantList(request, list)
				}
				r.Rankings.Lengths.Check(&board)
			}
			return board.List()
		}
		problemsAfter(`{"items":["a","b"],"limit":2}`, "a b")
		if got := problemsAfter(`{"items":["a","b"],"limit":2,"offset":1}`, "b"); len(got) != 0 {
			t.Errorf("last pages: %v", got)
		}
		if got := problemsAfter(`{"items":["a"],"limit":2}`, "a"); len(got) != 1 || got[0].Subject != "a/home" {
			t.Errorf("short lists: %v", got)
		}
	})
}
