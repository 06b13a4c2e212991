package apps_test

import (
	"slices"
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestMatchLabels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, byCard.file())
		r.buy(1, "c", "l")
		r.buy(3, "d", "l")
		r.chargeBack(2) // a case that has only a label
		match := func(label string, ids ...string) (*appv1.MatchLabelsResponse, error) {
			return r.Ingest.MatchLabels(t.Context(), &appv1.MatchLabelsRequest{App: "a", Label: label, Ids: ids})
		}
		res, err := match("fraud", "1", "2", "3", "k2", "1")
		if !slices.Equal(res.GetUnmatched(), []uint32{1, 3}) {
			t.Errorf("got %v (%v), want the indexes 1 and 3", res, err)
		}
		for _, bad := range [][]string{{"other", "1"}, {"fraud", "a\n"}, slices.Repeat([]string{"fraud"}, 1002)} {
			_, err = match(bad[0], bad[1:]...)
			if err == nil || answer.Of(err).Reason != registry.InvalidEvent {
				t.Errorf("%q: got %v", bad[:2], err)
			}
		}
	})
}
