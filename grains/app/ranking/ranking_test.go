package ranking

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// fakeStore has the values of some grain keys by feature. A key in down is unavailable.
type fakeStore struct {
	values map[string]map[string]any
	down   string
	model  *pb.Model
	lists  *plan.Lists
}

func (s fakeStore) Read(v *plan.View, keys []string) func() []*Copy {
	copies := make([]*Copy, len(keys))
	for i, key := range keys {
		key = strings.TrimPrefix(key, "s/")
		if key == s.down {
			continue
		}
		copies[i] = &Copy{Precisions: make([]aggregate.Precision, len(v.Features)),
			Unknown: v.OfCandidates && s.values[key] == nil}
		for _, q := range v.Features {
			feature := slices.IndexFunc(v.Queries, func(own *pb.Query) bool { return own.Series == q.Series })
			copies[i].Values = append(copies[i].Values, s.values[key][v.Entity.Features[feature].Name])
		}
	}
	return func() []*Copy { return copies }
}

func (s fakeStore) Model(*plan.Model) (*pb.Model, bool) { return s.model, false }
func (s fakeStore) Lists() (*plan.Lists, bool)          { return s.lists.Fresh(), false }

func compileText(t testing.TB, text string) *plan.Version {
	t.Helper()
	s, err := spec.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	a, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	return a.Active
}

// positionColumn is that of a shown item's position.
func positionColumn(r *plan.Ranker) int { return spec.Index(r.Shown.Fields, spec.Position) }

func rankerWith(t testing.TB, keys string) *plan.Ranker {
	return compileText(t, `
app: s
edition: 2
events:
  view: {fields: {visitor: string, item: string, category: string, price: int}}
  home: {fields: {visitor: string, category: string, cart: [string]}}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item: {key: item, features: {price: {last: view.price}, also: {together: view.item, by: visitor}}}
  shelf: {key: category, features: {fresh: {last: view.item, n: 8}, cap: {max: view.price}}}
labels: {clicked: {of: home_shown}}
models: {ctr: {learn: clicked, inputs: position}}
rank: {home: {each: item, `+keys+`}}`).Event("home").Ranker
}

var shopValues = map[string]map[string]any{
	"visitor/ada": {"seen": []any{"a", "b"}},
	"shelf/x":     {"fresh": []any{"e", "a"}},
	"shelf/y":     {"fresh": []any{"d", "c", "b", "b", "b"}},
	"item/a":      {"price": int64(1), "also": []any{"b", 2.0, "c", 1.0, "d", 0.5}, "home_impressions": int64(100)},
	"item/b":      {"price": int64(2), "also": []any{"d", 1.5}, "home_impressions": int64(100)},
	"item/c":      {"price": int64(3), "home_impressions": int64(100)},
	"item/d":      {"price": int64(4), "home_impressions": int64(100)},
}

func rankJSON(r *plan.Ranker, id, json string, store fakeStore) (*pb.Ranked, *plan.FieldError) {
	_, fault := r.Request.Check(json, time.Unix(1, 0))
	if fault != nil {
		return nil, fault
	}
	req, fault := ReadRequest(r, json, 1)
	if fault != nil {
		return nil, fault
	}
	req.ID, store.values = id, shopValues
	return req.Rank(store), nil
}

func TestRank(t *testing.T) {
	const from, ada = "from: [request, {item.also: visitor.seen}, shelf.fresh]", `{"visitor":"ada","category":"x"`
	for _, c := range []struct{ keys, json, down, want string }{
		{from, ada + `}`, "", "b d c e a"},
		{from + ", exclude: [visitor.seen, cart]", ada + `,"cart":["c"]}`, "", "d e"},
		{from + ", where: item.price < 4", ada + `}`, "", "b c a where"},
		{from + ", score: -item.price", ada + `}`, "", "a b c d e score"},
		{from + ", score: -ctr", ada + `,"limit":2}`, "", "b d"},
		{from + ", candidates: 1, where: item.price == 3", ada + `,"limit":1}`, "", "c"},
		{from + ", candidates: 1, score: -item.price", ada + `,"limit":1,"items":["a"]}`, "", "a"},
		{from + ", candidates: 1, explore: 1", ada + `,"limit":2}`, "", "e b"},
		{from + ", candidates: 1, explore: 1, where: has(item.price)", ada + `,"limit":2}`, "", "b d"},
		{from, ada + `}`, "item/d", "b c e a item"},
		{"from: request, exclude: [shelf.fresh, cart]", ada + `,"items":["a","b"],"cart":["a"]}`, "shelf/x",
			"exclude shelf"},
		{`from: request, where: "!has(shelf.fresh) || !(item in shelf.fresh)"`, ada + `,"items":["a"]}`, "shelf/x",
			"where shelf"},
		{from + `, where: "!has(shelf.cap) || item.price < shelf.cap"`, ada + `}`, "shelf/x", "from where shelf"},
		{from, `{"items":["z"," y ",7,"z"]}`, "", "z y 7"},
		{from, `{}`, "", ""},
		{"from: request, exclude: cart, product: item.price", `{"items":["a","b"],"cart":["1"]}`, "", "b"},
		{"from: request, exclude: cart, product: item.price", `{"items":["b","z"],"cart":["a"]}`, "item/a",
			"z exclude item"},
		{"from: request, exclude: {shelf.fresh: cart}", `{"items":["b"],"cart":["y","x"]}`, "shelf/x", "exclude shelf"},
		{"from: cart, where: source.score > 0.09", `{"cart":["a","a","a","b","c"]}`, "", "a b"},
		{"from: {shelf.fresh: category}", `{"category":"y"}`, "", "d c b"},
		{from + ", at_most: {source.name: 1}", ada + `}`, "", "b e"},
		{from, ada + `,"offset":3,"limit":2}`, "", "e a"},
		{from, `{"offset":1000}`, "", ""},
		{from, `{"offset":-1}`, "", "offset: want a whole number from 0 to 1000, got -1"},
		{from, `{"pageToken":2}`, "", "pageToken: want the nextPageToken of a list of home, got 2"},
		{from, `{"pageToken":"x","offset":1}`, "",
			"offset: cannot be combined with pageToken, which has the position; leave it out"},
		{from, `{"limit":0}`, "", "limit: want a whole number from 1 to 100, got 0"},
		{from, `{"items":"a"}`, "", `items: want an array of keys, got "a"`},
		{from, `{"items":["a",null]}`, "", "items[1]: want a key of item, got null"},
		{"from: request", ada + `}`, "", "items: is missing; home ranks only the caller's items"},
		{"from: cart", `{"items":[]}`, "", "items: would be ignored; add request to the from of home"},
	} {
		ranked, fault := rankJSON(rankerWith(t, c.keys), "1", c.json, fakeStore{down: c.down})
		var got []string
		list := ranked.GetRanking()
		for _, item := range list.GetItems() {
			got = append(got, item.Key)
		}
		if fault != nil {
			got = append(got, fault.Error())
		}
		got = slices.Concat(got, list.GetFailed(), list.GetUnavailable())
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s with %s: got %q, want %q", c.keys, c.json, got, c.want)
		}
	}
}

func TestPositionIsAnInputOnlyInTraining(t *testing.T) {
	r := rankerWith(t, "from: request, score: ctr")
	columns := []uint32{r.Shown.Columns[positionColumn(r)].ID}
	model := &pb.Model{Columns: columns, Trees: &treesv1.Ensemble{Inputs: []*treesv1.Input{{}}, Roots: []uint32{0},
		Children: []uint32{1, 0, 0}, Tested: []uint32{0, 0, 0}, Thresholds: []float64{1.5, 0, 0}, Flags: []byte{1, 0, 0},
		Values: []float64{0, 0.5, 0.1}}}
	ranked, _ := rankJSON(r, "1", `{"items":["a","b","c"]}`, fakeStore{model: model})
	for i := range 3 {
		inputs := plan.ExampleReader(columns)(plan.Example(plan.ShownJudgment(ranked, i).Values))
		if item := ranked.Ranking.Items[i]; item.GetScore() != 0.5 || inputs[0] != float32(i+1) {
			t.Errorf("%v trains with the position %v", item, inputs)
		}
	}
}

func TestExploreTakesItsShare(t *testing.T) {
	r, explored := rankerWith(t, "from: request, explore: 0.1"), 0
	for id := range 2000 {
		ranked, _ := rankJSON(r, fmt.Sprint(id), `{"items":["a","b","new"],"limit":1}`, fakeStore{})
		if ranked.Ranking.Items[0].Key == "new" {
			explored++
		}
	}
	if explored < 160 || explored > 240 {
		t.Errorf("%d of 2,000 positions were explored", explored)
	}
}

func FuzzShown(f *testing.F) {
	r := rankerWith(f, "from: [request, cart]")
	f.Add(` { "items" : ["a\"", 1.0, "<é>"] } `)
	f.Add(`{"cart":["a"],"_shown":["forged",9],"limit":"1"}`)
	f.Fuzz(func(t *testing.T, json string) {
		ranked, _ := rankJSON(r, "1", json, fakeStore{})
		for i, item := range ranked.GetRanking().GetItems() {
			shown := plan.Shown(&pb.Event{Type: "home", Json: json, Ranked: ranked}, i)
			row := r.Shown.Read(shown.Json)
			if !gjson.Valid(shown.Json) || row[r.Item.KeyFields[0]] != item.Key || row[positionColumn(r)] != int64(i+1) {
				t.Errorf("%v became %s, which reads as %v", item, shown.Json, row)
			}
		}
	})
}
