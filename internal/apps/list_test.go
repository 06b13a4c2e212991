package apps_test

import (
	"testing"

	"github.com/granary-dev/granary/gateway/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestOnlyNamedListsWaitForTheUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly+
			"\nlists: {l: {type: string}}\ndecide: {sale: {rules: [{name: r, when: card in lists.l, then: x}]}}")
		r.Grains.Catalog = r.Grains.Catalog.WithActive(func(string) uint32 { return 1 })
		_, err := r.Lists.Edit(t.Context(), &appv1.EditListRequest{App: "a", List: "l", Remove: []string{"1"}})
		if err == nil || answer.Of(err).Reason != answer.UpgradePending {
			t.Errorf("got %v, want %s", err, answer.UpgradePending)
		}
		res, err := r.Lists.Change(t.Context(),
			&appv1.ChangeListsRequest{App: "a", Name: "card", Keys: []string{"1"}, Action: appv1.ListAction_LIST_ACTION_BLOCK})
		if res.GetChanged() != 1 {
			t.Errorf("got %v (%v), want one blocked key", res, err)
		}
	})
}
