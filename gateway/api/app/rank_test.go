package app_test

import (
	"context"
	"testing"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/client"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const rankedShop = `
app: shop
edition: 2
events:
  catalog: {fields: {item: string, stock: int}}
  home: {fields: {id: string, user: string}, id: id}
entities:
  user: {key: user, features: {lists: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}}}
labels:
  clicked: {of: home_shown}
  bought: {of: home}
rank:
  home: {each: item, from: request, where: item.stock > 0, score: {most: item.stock}}
`

func serveRankedShop(t *testing.T) (web, *testapp.Client) {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(rankedShop)
	c.Send("catalog", `{"item":"a","stock":1}`, `{"item":"b","stock":2}`, `{"item":"c","stock":0}`)
	return web{t, s.Addr(), s.Conn}, c
}

func TestRankOverHTTP(t *testing.T) {
	w, c := serveRankedShop(t)
	const rank, request = "POST /rank/home?fresh=true", `{"id":"1","user":"u","items":["a","b","c"],"limit":1}`
	const list = `{"id":"1","variant":"most","items":[{"key":"b","score":2,"source":"request"}],"version":1,` +
		`"nextPageToken":"5oZtBwABAAIa85-bZmlsdFHY6Zkx"`
	w.expect(rank, request, 200, list+"}")
	c.Send("catalog", `{"item":"b","stock":0}`)
	w.expect(rank, request, 200, list+`,"duplicate":true}`)
	w.expect(rank, `{"id":"1","user":"u","items":["a"]}`, 409, "another request")
	w.expect(rank, `{"id":"2","items":["b","x"]}`, 200,
		`{"id":"2","variant":"most","items":[],"version":1,"failed":["where"]}`)

	w.expect(rank, "", 400, "INVALID_EVENT")
	w.expect(rank, "["+request+"]", 400, "INVALID_EVENT")
	w.expect(rank, `{"items":["a"],"limit":0}`, 400, "limit")
	w.expect("POST /rank/home?fresh=1", request, 400, "fresh")
	w.expect("POST /rank/home?limit=1", request, 400, "limit")
	w.expect("POST /rank/catalog", request, 404, "is not ranked")
	w.expect("POST /events/home_shown", request, 400, "cannot be sent")
	w.expect("GET /events/home_shown/1", "", 400, "explained with its list")

	const anonymous = `{"user":"u","items":[]}`
	first, err := client.Rank(t.Context(), w.conn,
		&appv1.RankRequest{App: "shop", Event: "home", Json: anonymous, RequestId: "k", Fresh: true})
	equal(t, err, nil)
	w.expect(rank, anonymous, 200, `{"id":"`+first.GetId()+`","variant":"most","items":[],"version":1,"duplicate":true}`,
		"Idempotency-Key", "k")
}

func TestNextPageSurvivesRetriesAndChangedScores(t *testing.T) {
	w, c := serveRankedShop(t)
	page := func(id, token string) *appv1.Ranking {
		list, err := client.Rank(t.Context(), twice{w.conn}, &appv1.RankRequest{App: "shop", Event: "home", Fresh: true,
			Json: `{"id":"` + id + `","user":"u","items":["a","b","c"],"limit":1,"pageToken":"` + token + `"}`})
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	first := page("1", "")
	c.Send("catalog", `{"item":"a","stock":9}`)
	equal(t, page("1", "").NextPageToken, first.NextPageToken)
	second := page("2", first.NextPageToken)
	equal(t, first.Items[0].Key+second.Items[0].Key, "ba")
	equal(t, len(page("3", second.NextPageToken).Items), 0)

	res, err := c.ExplainDecision(t.Context(), &appv1.ExplainDecisionRequest{App: "shop", Id: "2"})
	equal(t, err, nil)
	equal(t, gjson.GetBytes(appjson.Explanation("2", res).Close(), "items.0.position").Raw, "2")
}

func TestPreviewOfAListRecordsNothing(t *testing.T) {
	w, c := serveRankedShop(t)
	const request, features = `{"id":"1","user":"u","items":["a","b","c"],"page":2}`, `"features":{"user.lists":0}`
	_, err := c.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "shop", Entity: "item", Key: "a"})
	equal(t, err, nil)
	w.expect("POST /preview/home?why=a&why=b&why=c&why=d", request, 200,
		`{"id":"1","variant":"most","items":[{"key":"b","score":2,"source":"request"}],"version":1,"ignored":["page"],`+
			`"missing":[{"key":"a","reasons":["deleted"]},{"key":"c","reasons":["where"],"causes":[`+
			`{"reason":"where","clause":"item.stock \u003e 0","detail":"item.stock 0 \u003c= 0"}]},`+
			`{"key":"d","reasons":["no_such_item","no_source","where"]}],`+features+"}")
	w.expect("POST /preview/home", `{"user":"u"}`, 200, "{"+features+`,"version":1}`)
	w.expect("GET /events/home/1", "", 404, "UNKNOWN_DECISION")

	w.expect("POST /preview/home?why=a", `{"user":"u"}`, 400, "items")
	w.expect("POST /preview/home?why=%ff", request, 400, "why")
	w.expect("POST /preview/catalog?why=a", `{"item":"a"}`, 404, "is not ranked")
	_, err = client.Preview(t.Context(), w.conn,
		&appv1.PreviewEventRequest{App: "shop", Event: "home", Json: request, Why: make([]string, 101)})
	equal(t, status.Code(err), codes.InvalidArgument)
}

// twice repeats each call, as a connection does after a lost response.
type twice struct{ grpc.ClientConnInterface }

func (c twice) Invoke(ctx context.Context, method string, req, res any, options ...grpc.CallOption) error {
	_ = c.ClientConnInterface.Invoke(ctx, method, req, res, options...)
	return c.ClientConnInterface.Invoke(ctx, method, req, res, options...)
}

func TestExplainAList(t *testing.T) {
	w, c := serveRankedShop(t)
	req := &appv1.RankRequest{App: "shop", Event: "home", Json: `{"user":"u","items":["a","b","c"]}`, Fresh: true}
	list, err := client.Rank(t.Context(), twice{w.conn}, req)
	if err != nil {
		t.Fatal(err)
	}
	c.Send("bought_label", `{"id":"`+list.Id+`"}`)
	c.Send("clicked_label", `{"id":"`+list.Id+`","item":"unshown"}`)
	click := client.ItemLabel{List: list.Id, Item: "a", Value: true}
	equal(t, client.LabelItem(t.Context(), twice{w.conn}, "shop", "clicked", click), nil)
	c.Send("catalog", `{"item":"a","stock":9}`)

	var res *appv1.ExplainDecisionResponse
	testkit.Eventually(t, "the click arrives", func() bool {
		res, _ = c.ExplainDecision(t.Context(), &appv1.ExplainDecisionRequest{App: "shop", Id: list.Id})
		return len(res.GetLabels()) == 2
	})
	text := appjson.Explanation(list.Id, res).Close()
	for path, want := range map[string]string{
		"items.#.key": `["b","a"]`, "items.#.position": "[1,2]", "items.0.labels": "{}", "labels.@keys": `["bought"]`,
		"items.1.labels.clicked.value": "true", "items.1.features": `{"user.lists":0,"item.stock":1}`, "filtered": "1",
	} {
		equal(t, gjson.GetBytes(text, path).Raw, want)
	}
}

func TestRankAndPreviewTakeAnObject(t *testing.T) {
	w, _ := serveRankedShop(t)
	object, err := structpb.NewStruct(map[string]any{"user": "u", "items": []any{"a", "b"}, "limit": 1})
	equal(t, err, nil)
	list, err := client.Rank(t.Context(), w.conn, &appv1.RankRequest{App: "shop", Event: "home", Object: object})
	equal(t, err, nil)
	equal(t, len(list.Items), 1)
	equal(t, list.Items[0].Key, "b")

	req := &appv1.PreviewEventRequest{App: "shop", Event: "home", Object: object}
	preview, err := appv1.NewAppServiceClient(w.conn).PreviewEvent(t.Context(), req)
	equal(t, err, nil)
	equal(t, preview.Ranking.Items[0].Key, "b")
	req.Json = "{}"
	_, err = appv1.NewAppServiceClient(w.conn).PreviewEvent(t.Context(), req)
	equal(t, status.Code(err), codes.InvalidArgument)
}
