package ranking

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (fakeStore) Current(ItemQuery) Items { return Items{} }

// catalogStore has the items 0, 1, 2 and so on in every category. It counts the keys that are read.
type catalogStore struct {
	fakeStore
	size, reads int
}

func (s *catalogStore) Current(q ItemQuery) Items {
	items := Items{More: q.Limit < s.size}
	for i := range min(q.Limit, s.size) {
		items.Keys, items.Values = append(items.Keys, strconv.Itoa(i)), append(items.Values, float64(i))
	}
	s.reads += len(items.Keys)
	return items
}

func (s *catalogStore) Read(v *plan.View, keys []string) func() []*Copy {
	s.reads += len(keys)
	return s.fakeStore.Read(v, keys)
}

func TestCurrentReadsOnlyAsDeepAsNeeded(t *testing.T) {
	for _, test := range []struct {
		size, first, maxReads int
		want                  string
	}{
		{100_000, 0, 200, "10 []"},
		{1_000_000, 0, 200, "10 []"},
		{1_000_000, 1000, 5000, "10 []"},
		{1_000_000, maxDepth - 3, 4 * maxDepth, "3 [from]"},
		{500, 497, 2000, "3 []"},
	} {
		r := rankerWith(t, fmt.Sprintf(`from: {current: item.price}, where: "int(item) >= %d"`, test.first))
		req, _ := ReadRequest(r, "{}", 1)
		store := &catalogStore{size: test.size}
		list := req.Rank(store).Ranking
		got := fmt.Sprint(len(list.Items), list.Failed)
		if got != test.want || store.reads > test.maxReads || list.Items[0].Key != strconv.Itoa(test.first) {
			t.Errorf("%+v: got %v after %d reads", test, list, store.reads)
		}
	}
}

// quietStore has no recent views of any item, so that index has them in the order of their keys.
type quietStore struct{ fakeStore }

func (quietStore) Current(q ItemQuery) Items {
	x, _ := NewIndexer(q.Index.Definition)
	if x.Order.Aggregate == appv1.Aggregate_AGGREGATE_COUNT {
		return Items{Keys: []string{"a", "b", "x", "y", "z"}, Values: make([]float64, 5)}
	}
	return Items{Keys: []string{"z", "y", "x", "b", "a"}, Values: []float64{-9, -8, -7, -1, math.Inf(1)}}
}

func TestItemsWithoutAValueGainNothingFromTheirKeys(t *testing.T) {
	r := compileText(t, `{app: s, edition: 2,
  events: {view: {fields: {item: string, price: int}}, home: {fields: {id: int}}},
  entities: {item: {key: item, features: {recent: {count: view, over: 1h}, best: {max: view.price}}}},
  rank: {home: {each: item, from: [{current: item.recent}, {current: item.best}]}}}`).Event("home").Ranker
	req, _ := ReadRequest(r, "{}", 1)
	got := ""
	for _, item := range req.Rank(quietStore{}).Ranking.Items {
		got += item.Key
	}
	if got != "zyxba" {
		t.Errorf("got %s", got)
	}
}

func TestIndexTakesTheConditionsOnTheItemAlone(t *testing.T) {
	r := rankerWith(t, `from: {current: item.price},
  where: "item.price > 0 && (has(shelf.cap) && item.price < shelf.cap &&
    (item.price < 5 || item.price > 9)) && source.score > 0.0"`)
	x, err := NewIndexer(r.From[0].Index.Definition)
	if err != nil || !slices.Equal(x.Conditions, []string{"item.price > 0", "item.price < 5 || item.price > 9"}) {
		t.Errorf("got %v, %v", x, err)
	}
}

func TestCurrentKeys(t *testing.T) {
	const full = "{current: item.n, match: {item.tag: tag}, order: ascending}"
	for source, want := range map[string]string{
		full:                                         full,
		"{order: ascending}":                         "needs a feature",
		"{current: item.tag}":                        "unknown number or time of item",
		"{current: item.n, order: ascendig}":         `did you mean "ascending"`,
		"{current: item.n, mach: {}}":                `did you mean "match"`,
		"{current: item.n, match: {item.n: tag}}":    "unknown category feature of item",
		"{current: item.n, match: {item.tag: tagg}}": `did you mean "tag"`,
	} {
		s, err := spec.Parse(`
app: s
events: {view: {fields: {item: string, tag: string}}, home: {fields: {tag: string}}}
entities: {item: {key: item, features: {n: {count: view}, tag: {last: view.tag}}}}
rank: {home: {each: item, from: ` + source + "}}")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(spec.DescribeRank(s.Rank[0]))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}
