package apps_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const currentItems = `
app: a
edition: 2
events:
  catalog: {fields: {at: time, item: string, tags: [string], stock: int}, time: at, replaces: true}
  view: {fields: {at: time, item: string}, time: at}
  home: {fields: {at: time, tag: string, cart: [string]}, time: at}
entities:
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      tags: {last: catalog.tags}
      age: {since_first: catalog}
      views: {count: view, over: 1d}
rank:
  home:
    each: item
    from: {current: item.views, match: {item.tags: tag}}
    exclude: cart
    where: item.stock > 0
    stale: 1m
`

// stockUp returns the keys in the order of a list.
func (r *rig) stockUp(items int) (keys []string) {
	var rows []string
	for i := range items {
		keys = append(keys, fmt.Sprintf("i%04d", i))
		rows = append(rows, fmt.Sprintf(`{"item":%q,"stock":1}`, keys[i]))
	}
	for chunk := range slices.Chunk(rows, 500) {
		r.sendAs("catalog", true, chunk...)
	}
	return keys
}

// modelItem has its times in hours.
type modelItem struct {
	key   string
	tags  []string
	stock int
	born  int
	views []int
}

func TestCurrentItemsAgainstAModel(t *testing.T) {
	t.Parallel()
	for order, value := range map[string]func(*modelItem) int{
		"item.views":                 func(it *modelItem) int { return len(it.views) },
		"item.age, order: ascending": func(it *modelItem) int { return it.born },
	} {
		runInBubble(t, order, func(t *testing.T) {
			r := newRig(t, 4, strings.Replace(currentItems, "item.views", order, 1))
			r.compareWithModel(value)
		})
	}
}

func (r *rig) compareWithModel(value func(*modelItem) int) {
	random, start := rand.New(rand.NewPCG(1, 2)), r.Now().Add(-30*24*time.Hour)
	tags, items := []string{"x", "y", "z", ""}, map[string]*modelItem{}
	for hour := 0; hour < 200; hour += 1 + random.IntN(5) {
		at := start.Add(time.Duration(hour) * time.Hour).Format(time.RFC3339)
		var rows, views []string
		for _, i := range random.Perm(30)[:4] {
			key := fmt.Sprint("i", i)
			it := cmp.Or(items[key], &modelItem{key: key, born: hour})
			items[key] = it
			it.stock, it.tags = random.IntN(4), []string{tags[random.IntN(3)], tags[random.IntN(3)], ""}
			it.views = append(it.views, hour)
			rows = append(rows,
				fmt.Sprintf(`{"at":%q,"item":%q,"stock":%d,"tags":[%q,%q]}`, at, key, it.stock, it.tags[0], it.tags[1]))
			views = append(views, fmt.Sprintf(`{"at":%q,"item":%q}`, at, key))
		}
		r.sendAs("catalog", true, rows...)
		r.sendAs("view", true, views...)

		tag := tags[random.IntN(len(tags))]
		var want []string
		for key, it := range items {
			it.views = slices.DeleteFunc(it.views, func(viewed int) bool { return viewed <= hour-24 })
			if it.stock > 0 && slices.Contains(it.tags, tag) {
				want = append(want, key)
			}
		}
		slices.SortFunc(want, func(a, b string) int { return cmp.Or(value(items[b])-value(items[a]), cmp.Compare(a, b)) })
		r.wantList(fmt.Sprintf(`{"at":%q,"tag":%q,"limit":30}`, at, tag), strings.Join(want, " "))
	}
}

func TestCurrentItemsLeaveTheIndex(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, currentItems)
		r.stockUp(4)
		r.wantList(`{}`, "i0000 i0001 i0002 i0003")
		r.delete("item", "i0000")
		r.sendAs("catalog", true, `{"item":"i0001","stock":0}`, `{"item":"i0002","delisted":true}`)
		wantExamined := func(want int) {
			t.Helper()
			res, err := r.tryRank(`{}`)
			r.must(err)
			if len(res.Ranking.Items) != want || res.Ranking.Filtered != 0 {
				t.Errorf("got %v, want %d candidates", res.Ranking, want)
			}
		}
		wantExamined(1)
		r.apply(strings.Replace(currentItems, "where:", "#", 1))
		wantExamined(2)
	})
}

func TestCurrentItemsOnANodeWithASlowClock(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, currentItems)
		r.stockUp(2)
		r.Registry.Now = func() time.Time { return r.Now().Add(-time.Hour) }
		r.wantList(`{}`, "i0000 i0001")
	})
}

func TestLiveListHidesNoItemFromBackdatedOnes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, strings.Replace(currentItems, "item.stock > 0", "item.views > 0", 1))
		at := r.Now().Add(-30 * 24 * time.Hour).Format(time.RFC3339)
		r.sendAs("view", true, fmt.Sprintf(`{"at":%q,"item":"tent"}`, at))
		backdated := fmt.Sprintf(`{"at":%q}`, at)
		r.wantList(backdated, "tent")
		r.wantList(`{}`, "")
		r.wantList(backdated, "tent")
	})
}

func TestEndOfASaleKeepsTheItem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, strings.NewReplacer(
			"  view:", "  sale: {fields: {item: string, percent: int}, replaces: true}\n  view:",
			"      age:", "      percent: {last: sale.percent}\n      age:",
			"item.stock > 0", "item.stock > 0 && !has(item.percent)").Replace(currentItems))
		r.stockUp(3)
		r.sendAs("sale", true, `{"item":"i0001","percent":10}`)
		r.wantList(`{}`, "i0000 i0002")
		catalogs := r.Catalogs
		page, err := catalogs.ListItems(t.Context(), &appv1.ListItemsRequest{App: "a", Event: "sale"})
		r.must(err)
		res, err := catalogs.RemoveItems(t.Context(), &appv1.RemoveItemsRequest{App: "a", Event: "sale", Items: page.Items})
		r.must(err)
		if res.Removed != 1 {
			t.Errorf("ended %d sales, want 1", res.Removed)
		}
		r.wantList(`{}`, "i0000 i0001 i0002")
	})
}

func TestCurrentItemsBeyondTheExcluded(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, currentItems)
		keys := r.stockUp(1020)
		r.wantList(`{"cart":["`+strings.Join(keys[:1000], `","`)+`"]}`, strings.Join(keys[1000:1010], " "))
	})
}

func TestCurrentItemsAreCachedUntilStale(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, currentItems)
		r.stockUp(1)
		r.wantList(`{}`, "i0000")
		r.stockUp(2)
		for _, want := range []int{1, 2} {
			res, err := r.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "a", Event: "home", Json: `{}`})
			r.must(err)
			if len(res.Ranking.Items) != want && len(res.Ranking.Unavailable) == 0 {
				t.Errorf("got %v, want %d items", res.Ranking, want)
			}
			r.ahead.Add(int64(time.Minute))
		}
	})
}

func TestEveryCurrentItemIsExplored(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, currentItems+"    explore: 0.5\n    candidates: 10")
		unseen := r.stockUp(300) // more than a pool
		for lists := 0; len(unseen) > 0; lists++ {
			res, err := r.tryRank(`{"limit":40}`)
			r.must(err)
			for _, item := range res.Ranking.Items {
				unseen = slices.DeleteFunc(unseen, func(key string) bool { return key == item.Key })
			}
			if lists == 1000 {
				t.Fatalf("never shown: %v", unseen)
			}
		}
	})
}
