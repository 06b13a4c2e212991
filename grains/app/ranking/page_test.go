package ranking

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// pagedShop has the items 0 to 59 on one shelf, in that order. Each three have a parent, and each price is the key.
type pagedShop struct {
	*plan.Ranker
	t     testing.TB
	store fakeStore
}

const pagedItems = 60

func newPagedShop(t testing.TB, fields, keys string) pagedShop {
	s := pagedShop{t: t, store: fakeStore{values: map[string]map[string]any{}}, Ranker: compileText(t, `
app: s
edition: 2
events:
  row: {fields: {item: string, shelf: string, parent: int, tag: string, price: int}}
  home: {fields: {shelf: string, cart: [string], `+fields+`}}
entities:
  item: {key: item, features: {price: {last: row.price}, parent: {last: row.parent}, tags: {last: row.tag, n: 3}}}
  rack: {key: shelf, features: {all: {last: row.item, n: 60}}}
lists: {promoted: {type: string, columns: {position: int}}}
labels: {clicked: {of: home_shown}}
models: {ctr: {learn: clicked, inputs: position}}
rank: {home: {each: item, from: rack.all, exclude: cart, candidates: 8, `+keys+`}}`).Event("home").Ranker}
	var all []any
	for i := range int64(pagedItems) {
		all = append(all, fmt.Sprint(i))
		s.store.values[fmt.Sprint("item/", i)] = map[string]any{"price": i, "parent": i / 3}
	}
	s.store.values["rack/x"] = map[string]any{"all": all}
	return s
}

func (s pagedShop) item(key any) map[string]any { return s.store.values[fmt.Sprint("item/", key)] }

func (s pagedShop) request(id, members string) *Request {
	req, fault := ReadRequest(s.Ranker, `{"shelf":"x",`+members+`}`, 1)
	if fault != nil {
		s.t.Fatal(fault)
	}
	req.ID = id
	return req
}

// page also checks that features and models see the continued positions.
func (s pagedShop) page(id, members string) (_ *appv1.Ranking, keys []string) {
	req := s.request(id, members)
	ranked, position := req.Rank(s.store), positionColumn(s.Ranker)
	for i, item := range ranked.Ranking.Items {
		keys = append(keys, item.Key)
		shown := s.Shown.Read(plan.Shown(&pb.Event{Json: "{}", Ranked: ranked}, i).Json)[position]
		example := plan.Example(plan.ShownJudgment(ranked, i).Values)
		trained := plan.ExampleReader([]uint32{s.Shown.Columns[position].ID})(example)
		if want := req.Offset + i + 1; shown != int64(want) || trained[0] != float32(want) {
			s.t.Errorf("position %d is shown as %v and trained as %v", want, shown, trained)
		}
	}
	return req.Respond(ranked.Ranking), keys
}

func TestAtMostCountsElementsButNotNulls(t *testing.T) {
	s := newPagedShop(t, "", "at_most: {item.tags: 2}")
	for i, tags := range [][]any{{"a", "a"}, {"a", "b"}, {"b", "a"}, {"b"}, {"b"}, {""}, {""}, {""}} {
		s.item(i)["tags"] = tags
	}
	_, keys := s.page("1", `"limit":9`)
	if got := strings.Join(keys, " "); got != "0 1 3 5 6 7 8 9 10" {
		t.Error(got)
	}
}

func TestPagesAreFullAndNeverRepeat(t *testing.T) {
	s := newPagedShop(t, "who: string",
		"at_most: {item.parent: 2}, explore: 0.2, split: who, score: {up: item.price, down: -item.price}")
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var seen []string
		parents, variants := map[any]int{}, map[string]bool{}
		for token := ""; token != "" || seen == nil; {
			for i := range pagedItems {
				s.item(i)["price"] = random.Int64N(100)
			}
			limit := 1 + random.IntN(12)
			list, keys := s.page(fmt.Sprint(seed, len(seen)), fmt.Sprintf(`"limit":%d,"pageToken":%q`, limit, token))
			if len(keys) != min(limit, 40-len(seen)) || int(list.Offset) != len(seen) {
				t.Fatalf("seed %d: after %d items, a page of %d is %v", seed, len(seen), limit, list)
			}
			for _, key := range keys {
				parent := s.item(key)["parent"]
				parents[parent]++
				if slices.Contains(seen, key) || parents[parent] > 2 {
					t.Fatalf("seed %d: %s follows %v", seed, key, seen)
				}
				seen = append(seen, key)
			}
			token, variants[list.Variant] = list.NextPageToken, true
		}
		if len(seen) != 40 || len(variants) != 1 {
			t.Errorf("seed %d: the pages have %d items and the variants %v", seed, len(seen), variants)
		}
	}
}

// Later candidates score higher, so cutting the pages out of longer lists would repeat items.
func TestOffsetsCoverAnUnchangedShopOnce(t *testing.T) {
	s := newPagedShop(t, "", "at_most: {item.parent: 2}, score: item.price")
	for limit := 1; limit < 12; limit++ {
		var seen []string
		for offset := 0; offset < pagedItems; offset += limit {
			list, keys := s.page("1", fmt.Sprintf(`"limit":%d,"offset":%d`, limit, offset))
			seen = append(seen, keys...)
			if offset > 0 && list.NextPageToken != "" {
				t.Fatal("a token cannot know the items before an offset")
			}
		}
		if len(seen) != 40 || len(slices.Compact(slices.Sorted(slices.Values(seen)))) != 40 {
			t.Errorf("pages of %d have %v", limit, seen)
		}
	}
}

func TestDeclaredFieldsDoNotPage(t *testing.T) {
	s := newPagedShop(t, "offset: int, token: {type: string, from: pageToken}", "")
	list, keys := s.page("1", `"limit":1,"offset":5,"pageToken":"mine","limt":3`)
	if keys[0] != "0" || list.NextPageToken != "" || !slices.Equal(list.Ignored, []string{"limt"}) {
		t.Error(list)
	}
}

func TestPreviewExplainsMissingItems(t *testing.T) {
	s := newPagedShop(t, "", "at_most: {item.parent: 1}, where: item.price != 4")
	s.store.down, s.store.values["item/other"] = "item/7", s.item(0)
	req := s.request("1", `"limit":1,"offset":1,"cart":["1"]`)
	for key, want := range map[string]string{"0": "earlier_page", "1": "excluded", "2": "at_most", "3": "", "4": "where",
		"5": "at_most", "6": "score", "7": "unavailable", "59": "candidates", "other": "no_source",
		"unknown": "no_such_item no_source where", "": "no_source invalid_key"} {
		list, missing := req.Preview(s.store, []string{key, key})
		var got []string
		for _, m := range missing {
			got = append(got, m.Reasons...)
		}
		if strings.Join(got, " ") != want || len(list.Failed) > 0 {
			t.Errorf("%q: got %q, want %q, with the list %v", key, got, want, list)
		}
	}
}

func TestTokenHoldsOnlyForItsFilters(t *testing.T) {
	s := newPagedShop(t, "least: int, note: string", "where: item.price >= least")
	first, _ := s.page("1", `"limit":2,"least":1`)
	token := fmt.Sprintf(`,"limit":2,"pageToken":%q`, first.NextPageToken)
	parsed, _ := parseToken(s.Ranker, first.NextPageToken)
	parsed.groups = nil
	for members, want := range map[string]string{
		`"least":1,"note":"a","cart":["3"]` + token: "[4 5] []",
		`"least":0` + token:                         "[0 1] [pageToken]",
		// A token of an earlier release has no filters.
		fmt.Sprintf(`"least":0,"limit":2,"pageToken":%q`, formatToken(s.Ranker, parsed)): "[0 3] []",
	} {
		list, keys := s.page("2", members)
		if got := fmt.Sprint(keys, list.Ignored); got != want {
			t.Errorf("%s: got %s, want %s", members, got, want)
		}
	}
}

func FuzzPageToken(f *testing.F) {
	s := newPagedShop(f, "", "")
	f.Add([]byte("\x00\x01\x00\x01itemsizeid"))
	f.Add([]byte("\x00\x09\x00\x00short"))
	f.Fuzz(func(t *testing.T, body []byte) {
		data := slices.Concat(make([]byte, hashBytes), body)
		binary.BigEndian.PutUint32(data, tokenChecksum(s.Ranker, data))
		text := base64.RawURLEncoding.EncodeToString(data)
		if token, ok := parseToken(s.Ranker, text); ok && formatToken(s.Ranker, token) != text {
			t.Errorf("%s is read as %v", text, token)
		}
		data[0]++
		if _, ok := parseToken(s.Ranker, base64.RawURLEncoding.EncodeToString(data)); ok {
			t.Error("a corrupt token is accepted")
		}
	})
}
