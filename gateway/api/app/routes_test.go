package app_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const shop = `
app: shop
events:
  sale: {fields: {id: string, at: time, user: string, item: string, cents: int}, id: id, time: at, store: all}
entities:
  user:
    key: user
    features:
      sales: {count: sale}
      biggest: {max: sale.cents}
      day: {count: sale, over: 1d}
      items: {last: sale.item, n: 2}
  pair: {key: [user, item], features: {sales: {count: sale}}}
derive:
  double_cents: cents * 2
`

const sales, users = "POST /events/sale", "GET /entities/user"

// awaitedSales is for events that a read follows. On a slow machine, even their owner may count them late.
const awaitedSales = sales + "?wait=all"

// web calls the routes of the app shop as curl -d does.
type web struct {
	t    *testing.T
	addr string
	conn *grpc.ClientConn
}

func serveShop(t *testing.T) web {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(shop)
	return web{t, s.Addr(), s.Conn}
}

// expect checks the status, and the whole body of a success or a part of an error.
func (w web) expect(route, body string, status int, want string, headers ...string) {
	w.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(w.t.Context(), method, "http://"+w.addr+"/apps/shop"+path,
		strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := http.DefaultTransport.RoundTrip(req) // follows no redirect
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if got := string(text); res.StatusCode != status || !strings.Contains(got, want) || status == 200 && got != want+"\n" {
		w.t.Errorf("%s: got %d %s, want %d %s", route, res.StatusCode, got, status, want)
	}
}

func stored(accepted, duplicates int) string {
	return fmt.Sprintf(`{"accepted":%d,"duplicates":%d}`, accepted, duplicates)
}

func counted(sales int) string { return fmt.Sprintf(`{"features":{"sales":%d},"version":1}`, sales) }

func TestPostEvents(t *testing.T) {
	w := serveShop(t)
	const first = "{ \"id\":\"1\",\n \"user\" : \"\\u0061\", \"extra\": [1.50, {\"<\": \"]\"}] }"
	w.expect(awaitedSales, "\ufeff"+first+"\r\n", 200, stored(1, 0))
	w.expect(awaitedSales, `[ `+first+` , {"id":"2","user":"a"}]`, 200, stored(1, 1))
	w.expect(awaitedSales, first+"\r\n"+`{"id":"3","user":"a"}{"user":"a"}`, 200, stored(2, 1))
	w.expect(sales, `[]`, 200, stored(0, 0))
	w.expect(awaitedSales, `[{"id":"4","user":"a"}, {"id":"1","user":"a"}]`, 409,
		`{"accepted":1,"duplicates":0,"conflicts":[1],"code":"already_exists","reason":"ID_CONFLICT","message":`+
			`"events[1] was not stored: its id was used before with another body; the other events were stored"}`)
	w.expect(awaitedSales, `[{"user":"a"},{"user":"a"}]`, 200, stored(2, 0), "Idempotency-Key", "k")
	w.expect(awaitedSales, `[{"user":"a"},{"user":"a"}]`, 200, stored(0, 2), "Idempotency-Key", "k")

	for body, want := range map[string]string{
		`[{"user":"a"},{"cents":"x"}]`: `events[1].cents: want a 64-bit integer`,
		`[{"user":"a"},{"user":}]`:     `events[1]: the event is not valid JSON`,
		`[{"user":"a"},7]`:             `events[1]: the event must be a JSON object`,
		"{\"user\":\"\xff\"}":          `not UTF-8`,
		`[{"user":"a"}`:                `closing bracket`,
		`[{"user":"a"}][{}]`:           `unexpected text after`,
		`{"user":"a"}}`:                `unexpected text after`,
		`user=a`:                       `not valid JSON`,
		` `:                            `body: is empty`,
	} {
		w.expect(sales, body, 400, want)
	}
	w.expect(sales+"?wait=1", `{"user":"a"}`, 400, `wait: must be`)
	w.expect(sales+"?wiat=all", `{"user":"a"}`, 400, `wiat`)
	w.expect(sales+"s", `{"user":"a"}`, 404, `UNKNOWN_EVENT`)
	w.expect("GET /events/sale", "", 404, `use POST /apps/APP/events/EVENT`)
	w.expect(sales, `{"user":"a"}`, 403, `UNTRUSTED_ORIGIN`, "Origin", "http://other.test")
	w.expect(users+"/a?features=sales", "", 200, counted(7))

	history, err := v1.NewGrainServiceClient(w.conn).History(t.Context(),
		&v1.HistoryRequest{Grain: "granary.entity/shop/user/a"})
	if err != nil {
		t.Fatal(err)
	}
	journaled := &pb.Event{}
	equal(t, proto.Unmarshal(history.Records[0].PayloadProtobuf, journaled), nil)
	equal(t, journaled.Json, first)
}

func TestPostManyEvents(t *testing.T) {
	w := serveShop(t)
	var lines strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&lines, `{"id":"%d","user":"%d"}`+"\n", i, i%100)
	}
	w.expect(awaitedSales, `{"id":"9999","user":"99","cents":1}`, 200, stored(1, 0))
	w.expect(sales, lines.String()+"{}", 400, "at most 10000")
	w.expect(awaitedSales, lines.String(), 409, `{"accepted":9999,"duplicates":0,"conflicts":[9999],`)
	w.expect(users+"/7?features=sales", "", 200, counted(100))
}

func TestGetFeatures(t *testing.T) {
	w := serveShop(t)
	w.expect(awaitedSales, `{"user":"a","item":"x/%","cents":9007199254740993,"at":"2024-03-01T12:00:00Z"}`,
		200, stored(1, 0))
	w.expect(users+"/a", "", 200,
		`{"features":{"sales":1,"biggest":9007199254740993,"day":0,"items":["x/%"]},"version":1}`)
	w.expect(users+"/b?features=biggest,sales", "", 200, `{"features":{"biggest":null,"sales":0},"version":1}`)
	w.expect("GET /entities/pair/a/x%252F%2525", "", 200, counted(1))
	for at, n := range map[string]int{
		"2024-03-01T13:00:00+01:00": 1, "2024-03-01T12:59:59%2B01:00": 0, "2024-03-01+12:00:00": 1, "1709294399": 0,
	} {
		w.expect(users+"/a?features=sales&at="+at, "", 200, counted(n))
	}
	for _, query := range []string{"?at=", "?at=noon", "?at=1&at=2", "?time=1", "?key=b", "?at=%"} {
		w.expect(users+"/a"+query, "", 400, "invalid_argument")
	}
	w.expect(users+"/", "", 400, "INVALID_KEY")
	w.expect(users+"/%FF", "", 400, "INVALID_KEY")
	w.expect(users+"/a?features=sale", "", 404, "UNKNOWN_FEATURE")

	const both = `{"entities":[{"key":"a","features":{"day":1}},{"key":"b","features":{"day":0}}],"version":1}`
	const form = "key=a&key=b&features=day&at=1709294400"
	w.expect(users+"?"+form, "", 200, both)
	w.expect("POST /entities/user", form, 200, both)
	w.expect("POST /entities/user", `{"keys":["a","b"],"features":["day"],"at":1709294400}`, 200, both)
	w.expect("POST /entities/user?features=day", `{"keys":["a","b"],"at":"2024-03-01T13:00:00+01:00"}`, 200, both)
	w.expect("POST /entities/user", `{"keys":["a"],"time":1}`, 400, "unknown field")
	w.expect(users, "", 400, "give 1 to 1000")

	w.expect("POST /preview/sale", `{"user":"b","cents":4}`, 200, `{"features":{"user.sales":0,"user.biggest":null,`+
		`"user.day":0,"user.items":null,"pair.sales":null,"double_cents":8},"version":1}`)
}

func TestDeleteRoute(t *testing.T) {
	w := serveShop(t)
	w.expect(awaitedSales, `[{"user":"b"},{"user":"a/../b"}]`, 200, stored(2, 0))
	w.expect("DELETE /entities/user/b?dry_run=1", "", 400, "unknown parameter")
	w.expect("DELETE /entities/user/a/../b", "", 200, `{"existed":true,"erased":{"sale":1}}`)
	w.expect("DELETE /entities/user/c", "", 200, `{"existed":false}`)
	w.expect("DELETE /entities/removed/c", "", 404, "granary grain delete granary.entity/APP/ENTITY/KEY")
	w.expect("DELETE /entities/pair/c", "", 400, "granary grain delete granary.entity/APP/ENTITY/KEY")
	w.expect(users+"/a/../b?features=sales", "", 200, counted(0))
	w.expect(users+"/b?features=sales", "", 200, counted(1))
}

func TestAnyKeyFitsInAPath(t *testing.T) {
	w := serveShop(t)
	for _, key := range []string{"b", "a/b", "a//b", "a/../b", "..", ".", "/", "b/", "/b", "a b+c", "100%", "%2F", "é?#"} {
		w.expect(awaitedSales, fmt.Sprintf(`{"user":%q,"item":%[1]q}`, key), 200, stored(1, 0))
		escaped := url.PathEscape(key)
		for _, path := range []string{escaped, strings.ReplaceAll(escaped, "%2F", "/")} {
			w.expect(users+"/"+path+"?features=items", "", 200, fmt.Sprintf(`{"features":{"items":[%q]},"version":1}`, key))
		}
	}
}

// The fast codec does not check strings.
func TestInvalidUTF8IsRefused(t *testing.T) {
	const bad = "a\xff"
	conn, keys := serveShop(t).conn, []string{"a"}
	for method, requests := range map[string][]proto.Message{
		appv1.AppService_ApplyApp_FullMethodName: {&appv1.ApplyAppRequest{Source: shop + "# " + bad}},
		appv1.AppService_GetApp_FullMethodName:   {&appv1.GetAppRequest{App: bad}},
		appv1.AppService_SendEvents_FullMethodName: {
			&appv1.SendEventsRequest{App: "shop", Event: bad},
			&appv1.SendEventsRequest{App: "shop", Event: "sale", BatchId: bad},
			&appv1.SendEventsRequest{App: "shop", Event: "sale", Events: []string{`{"x":"` + bad + `"}`}},
		},
		appv1.AppService_GetFeatures_FullMethodName: {
			&appv1.GetFeaturesRequest{App: "shop", Entity: bad, Keys: keys},
			&appv1.GetFeaturesRequest{App: "shop", Entity: "pair", Keys: []string{"a/%FF"}},
			&appv1.GetFeaturesRequest{App: "shop", Entity: "user", Keys: keys, Features: []string{bad}},
		},
	} {
		for _, req := range requests {
			err := conn.Invoke(t.Context(), method, req, &appv1.DeleteAppResponse{})
			if code := status.Code(err); code != codes.InvalidArgument && code != codes.NotFound {
				t.Errorf("%v: %v", req, err)
			}
		}
	}
}
