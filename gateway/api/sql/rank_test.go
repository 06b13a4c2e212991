package sql_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const ranked = `
app: store
edition: 2
events:
  catalog: {fields: {item: string, price: int}}
  click: {fields: {list: string, item: string}}
  home: {fields: {visitor: string, variant: string}}
entities:
  visitor: {key: visitor, features: {lists: {count: home}}}
  item: {key: item, features: {price: {last: catalog.price}}}
labels:
  clicked: {of: home, by: click.list, item: click.item}
  bought: {of: home}
rank: {home: {each: item, from: request, score: {dear: item.price}, stale: 1m}}
`

// startRanked returns the ids of two lists, c b a and b a. The first one is bought, and its b is clicked.
func startRanked(t *testing.T) (f *fixture, first, second string) {
	f = start(t, ranked)
	rank := func(items string) string {
		res, err := f.AppServiceClient.Rank(t.Context(),
			&appv1.RankRequest{App: f.App, Event: "home", Json: `{"visitor":"ada","items":` + items + "}", Fresh: true})
		f.must(res, err)
		return res.Ranking.Id
	}
	f.Send("catalog", `{"item":"a","price":1}`, `{"item":"b","price":2}`, `{"item":"c","price":3}`)
	first = rank(`["a","b","c"]`)
	f.Send("click", fmt.Sprintf(`{"list":%q,"item":"b"}`, first))
	f.Send("bought_label", fmt.Sprintf(`{"id":%q}`, first))
	return f, first, rank(`["a","b"]`)
}

func TestRankingTables(t *testing.T) {
	f, first, second := startRanked(t)
	f.Send("home", `{"visitor":"ada"}`)
	f.expect("SELECT list_id, variant_2, version, shown, degraded, fallback, _failed FROM store_home ORDER BY time",
		first+" dear 1 3 0 0 []; "+second+" dear 1 2 0 0 []; NULL NULL NULL NULL NULL NULL NULL")
	f.expect(`SELECT visitor, position, item, shown_score, shown_variant, source_name FROM store_home_shown
		WHERE shown_list = '`+second+"'", "ada 1 b 2 dear request; ada 2 a 1 dear request")
	for _, table := range []string{"store_home_shown", "store_home_shown_features"} {
		f.expect("SELECT count(*), count(x) FROM (SELECT 'b' AS x) RIGHT JOIN "+table+" ON x = item", "5 2")
	}

	views := sqlv1.NewViewServiceClient(f.server.Conn)
	f.must(views.CreateView(t.Context(), &sqlv1.CreateViewRequest{View: "seen", Start: &pb.Start{Beginning: true},
		Query: &sqlv1.ContinuousQuery{Sql: "SELECT item FROM store_home_shown"}}))
	testkit.Eventually(t, "the view's rows", func() bool {
		return slices.Equal(f.query("SELECT data ->> 'item' FROM seen ORDER BY 1"), strings.Fields("a a b b c"))
	})
}

func TestRankingTrainingSets(t *testing.T) {
	f, first, second := startRanked(t)
	f.expect("SELECT _id, bought FROM store_home_features", first+" 1; "+second+" NULL")
	f.Apply(strings.NewReplacer("lists:", "seen: {count: home_shown}, recent: {count: home, over: 1h}, lists:",
		"price: {", "shows: {count: home_shown}, clicks: {count: clicked}, price: {").Replace(ranked))
	f.AwaitBackfill()
	f.expect("SELECT item, visitor_seen, visitor_recent, item_shows, item_clicks, clicked FROM store_home_shown_features",
		"c 0 0 0 0 NULL; b 0 0 0 0 1; a 0 0 0 0 NULL; b 3 1 1 1 NULL; a 3 1 1 0 NULL")
	f.expect("SELECT visitor_seen FROM store_home_features", "0; 3")
	f.expect("SELECT item_shows FROM store_click_features", "1")

	// The catalog's events go with their owner, so only the journal has this price.
	f.must(f.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: f.App, Entity: "item", Key: "c"}))
	f.expect("SELECT item_price FROM store_home_shown_features", "3; 2; 1; 2; 1")
	f.must(f.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: f.App, Entity: "visitor", Key: "ada"}))
	f.expect("SELECT (SELECT count(*) FROM store_home_shown), count(*) FROM store_home_shown_features", "0 0")
}

func TestBacktestOfRankingApp(t *testing.T) {
	f, _, _ := startRanked(t)
	backtests := appv1.NewBacktestServiceClient(f.server.Conn)
	run := func(source string) (*appv1.BacktestReport, error) {
		stream, err := backtests.BacktestApp(t.Context(), &appv1.BacktestAppRequest{Source: source})
		var res *appv1.BacktestAppResponse
		for err == nil && res.GetReport() == nil {
			res, err = stream.Recv()
		}
		return res.GetReport(), err
	}
	_, err := run(ranked)
	if !strings.Contains(fmt.Sprint(err), "covers decide but not rank") {
		t.Errorf("got %v", err)
	}
	report, err := run(strings.Replace(ranked, "price: {", "shows: {count: home_shown}, price: {", 1) +
		"decide: {click: {rules: [{name: once, when: item.shows == 1, then: review}]}}")
	f.must(report, err)
	matched := slices.ContainsFunc(report.Rules, func(r *appv1.BacktestRule) bool { return r.Matched == 1 })
	if !matched {
		t.Errorf("got %v", report)
	}
}
