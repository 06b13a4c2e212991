package ranking

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (s *pagedShop) pin(positions map[string]int) {
	var rows []*appv1.ListRow
	for key, position := range positions {
		rows = append(rows, &appv1.ListRow{Key: key, Json: fmt.Sprintf(`{"position":%d}`, position)})
	}
	s.store.lists = plan.NewLists()
	err := s.store.lists.Set(spec.PinList(s.Version.Spec, s.RankSpec), rows)
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestPins(t *testing.T) {
	tooMany := map[string]int{}
	for i := range maxPins + 1 {
		tooMany[fmt.Sprint(i)] = 1
	}
	for _, c := range []struct {
		keys, members string
		pins          map[string]int
		want          string
	}{
		{"", "", map[string]int{"50": 2, "new": 4}, "0 50* 1 new*"},
		{"", "", map[string]int{"51": 1, "50": 1, "0": 5}, "50* 51* 1 2"},
		{"", `,"cart":["50"]`, map[string]int{"50": 1}, "0 1 2 3"},
		{"where: item.price < 2", "", map[string]int{"50": 1, "0": 30}, "1 0*"},
		{"at_most: {item.parent: 1}", "", map[string]int{"1": 2, "2": 3}, "3 1* 2* 6"},
		{"explore: 1", `,"offset":4`, map[string]int{"50": 5, "51": 6, "52": 7, "53": 8}, "50* 51* 52* 53*"},
		{"", "", map[string]int{"50": 0, "51": 1}, "51* 0 1 2 pin"},
		{"where: item.price < 4", "", map[string]int{"mistyped": 1}, "0 1 2 3 pin"},
		{"", "", tooMany, "0 1 2 3 pin"},
	} {
		s := newPagedShop(t, "", "pin: lists.promoted, "+c.keys)
		s.pin(c.pins)
		list, keys := s.page("1", `"limit":4`+c.members)
		for i, item := range list.Items {
			if item.Pinned && item.Source == "pin" {
				keys[i] += "*"
			}
		}
		if got := strings.Join(append(keys, list.Failed...), " "); got != c.want {
			t.Errorf("%s with %d pins: got %q, want %q", c.keys, len(c.pins), got, c.want)
		}
	}
}

func TestPinsKeepTheirPositionsAcrossPages(t *testing.T) {
	for seed := range uint64(20) {
		random, pins := rand.New(rand.NewPCG(seed, 1)), map[string]int{}
		keys := random.Perm(pagedItems)
		for i, position := range random.Perm(pagedItems)[:6] {
			pins[fmt.Sprint(keys[i])] = position + 1
		}
		s := newPagedShop(t, "", "pin: lists.promoted, explore: 0.2")
		s.pin(pins)
		var all []string
		for token := ""; token != "" || all == nil; {
			list, page := s.page(fmt.Sprint(len(all)), fmt.Sprintf(`"limit":%d,"pageToken":%q`, 1+random.IntN(9), token))
			all, token = append(all, page...), list.NextPageToken
		}
		for key, position := range pins {
			if slices.Index(all, key) != position-1 || len(all) != pagedItems {
				t.Fatalf("seed %d: got %v for the pins %v", seed, all, pins)
			}
		}
	}
}
