package feast_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/granary-dev/granary/test/testkit/testapp"
)

const shop = `
app: web-shop
events:
  sale: {fields: {at: time, user: int, item: string, price: double}, time: at}
entities:
  user:
    key: user
    features:
      sales: {count: sale}
      spend: {avg: sale.price}
      prices: {last: sale.price, n: 2}
      latest: {max: sale.at}
  pair: {key: [user, item], features: {sales: {count: sale}}}
`

// other has the entity web.shop_pair, whose short name is that of web-shop.pair.
const other = `
app: web
events: {e: {fields: {k: string}}}
entities: {shop_pair: {key: k, features: {n: {count: e}}}}
`

var timestamps = regexp.MustCompile(`,"event_timestamps":\[("[-\dT:]+Z",?)+\]`)

func TestOnlineFeatures(t *testing.T) {
	s, c := testapp.Serve(t)
	c.Apply(shop)
	c.Send("sale", `{"at":100,"user":9007199254740993,"item":"a/b%","price":1.5}`,
		`{"at":200,"user":9007199254740993,"item":"c","price":4.5}`, `{"at":300,"user":2,"item":"c","price":7}`)
	// expect checks the whole body of a success, or a part of an error's message.
	expect := func(body string, status int, want string, headers ...string) {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+s.Addr()+"/get-online-features",
			strings.NewReader(body))
		for i := 0; i < len(headers); i += 2 {
			req.Header.Set(headers[i], headers[i+1])
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		var failure struct{ Message string }
		_ = json.Unmarshal(text, &failure)
		ok := strings.Contains(failure.Message, want)
		if status == 200 {
			if !strings.Contains(want, "event_timestamps") {
				text = timestamps.ReplaceAll(text, nil)
			}
			ok = string(text) == strings.Join(strings.Fields(want), "")+"\n"
		}
		if res.StatusCode != status || !ok {
			t.Errorf("%.200s: got %d %s, want %d %s", body, res.StatusCode, text, status, want)
		}
	}
	request := func(features, entities string) string {
		return `{"features":["` + strings.ReplaceAll(features, " ", `","`) + `"],"entities":{` + entities + `}}`
	}

	expect(request("web_shop_user:sales web_shop_user:spend web_shop_user:prices web_shop_user:latest",
		`"user":[9007199254740993,"2",3]`), 200, `
		{"metadata": {"feature_names": ["user", "sales", "spend", "prices", "latest"]}, "results": [
			{"values": [9007199254740993, "2", 3], "statuses": ["PRESENT", "PRESENT", "PRESENT"]},
			{"values": [2, 1, 0], "statuses": ["PRESENT", "PRESENT", "PRESENT"]},
			{"values": [3.0, 7.0, null], "statuses": ["PRESENT", "PRESENT", "NULL_VALUE"]},
			{"values": [[4.5, 1.5], [7.0], null], "statuses": ["PRESENT", "PRESENT", "NULL_VALUE"]},
			{"values": [200, 300, null], "statuses": ["PRESENT", "PRESENT", "NULL_VALUE"]}]}`)
	expect(`{"features": ["web_shop_pair:sales", "web-shop.user:sales"], "full_feature_names": true, "future": 1,
		"feature_service": null, "entities": {"user": [9007199254740993], "item": ["a/b%"]}}`, 200, `
		{"metadata": {"feature_names": ["item", "user", "web_shop_pair__sales", "web-shop.user__sales"]}, "results": [
			{"values": ["a/b%"], "statuses": ["PRESENT"]}, {"values": [9007199254740993], "statuses": ["PRESENT"]},
			{"values": [1], "statuses": ["PRESENT"]}, {"values": [2], "statuses": ["PRESENT"]}]}`)
	expect(request("web_shop_pair:sales", `"pair_key":["2/c"]`), 200, `
		{"metadata": {"feature_names": ["pair_key", "sales"]}, "results": [
			{"values": ["2/c"], "statuses": ["PRESENT"]}, {"values": [1], "statuses": ["PRESENT"]}]}`)

	c.Send("sale", `{"at":250,"user":2,"item":"late","price":7}`)
	const never = `"1970-01-01T00:00:00Z"`
	expect(request("web_shop_user:sales", `"user":[2,3,2]`), 200, `
		{"metadata": {"feature_names": ["user", "sales"]}, "results": [
			{"values": [2, 3, 2], "statuses": ["PRESENT", "PRESENT", "PRESENT"],
				"event_timestamps": [`+never+`,`+never+`,`+never+`]},
			{"values": [2, 0, 2], "statuses": ["PRESENT", "PRESENT", "PRESENT"],
				"event_timestamps": ["1970-01-01T00:05:00Z", `+never+`, "1970-01-01T00:05:00Z"]}]}`)

	service := func(name, entities string, full bool) string {
		return fmt.Sprintf(`{"feature_service":%q,"entities":{%s},"full_feature_names":%t,`+
			`"include_feature_view_version_metadata":false}`, name, entities, full)
	}
	present := func(values ...string) (results string) {
		for _, value := range values {
			results += `,{"values": [` + value + `], "statuses": ["PRESENT"]}`
		}
		return `"results": [` + results[1:] + `]}`
	}
	for _, name := range []string{"web-shop", "web_shop", "web-shop.*", "web_shop_user", "web-shop.user"} {
		expect(service(name, `"user":[2]`, false), 200, `
			{"metadata": {"feature_names": ["user", "sales", "spend", "prices", "latest"]},`+
			present("2", "2", "7.0", "[7.0, 7.0]", "300"))
	}
	const pair = `"item":["c"],"user":[2]`
	expect(service("web-shop", pair, true), 200, `
		{"metadata": {"feature_names": ["item", "user", "web_shop_user__sales", "web_shop_user__spend",
			"web_shop_user__prices", "web_shop_user__latest", "web_shop_pair__sales"]},`+
		present(`"c"`, "2", "2", "7.0", "[7.0, 7.0]", "300", "1"))
	expect(service("web-shop", pair, false), 400, "set full_feature_names")
	expect(service("web-shop", `"usr":[2]`, false), 400, "wanted: user, or user and item")
	expect(service("web-shop", `"user":[]`, false), 400, "is empty")
	expect(service("web_shop_pair", `"user":[2]`, false), 400, "pair needs the join key")
	expect(service("scoring_v1", pair, false), 404, "name it APP or APP_ENTITY")

	huge := `{"at":400,"user":4,"item":"c","price":1.7e308,"more":` +
		strings.Repeat("[", 30_000) + strings.Repeat("]", 30_000) + "}"
	c.Send("sale", huge, huge)
	expect(request("web_shop_user:spend web_shop_user:prices", `"user":[3,4]`), 200, `
		{"metadata": {"feature_names": ["user", "spend", "prices"]}, "results": [
			{"values": [3, 4], "statuses": ["PRESENT", "PRESENT"]},
			{"values": [null, null], "statuses": ["NULL_VALUE", "INVALID"]},
			{"values": [null, [1.7e+308, 1.7e+308]], "statuses": ["NULL_VALUE", "PRESENT"]}]}`)

	const sales, ada = "web_shop_user:sales", `"user":[1]`
	expect(request("web_shop_usr:sales", ada), 404, `did you mean "web_shop_user"`)
	expect(request("store_user:sales", ada), 404, "name it APP_ENTITY")
	expect(request("web_shop_user:sale", ada), 404, `did you mean "sales"`)
	expect(request("sales", ada), 400, "want VIEW:FEATURE")
	expect(request(sales+" web_shop_pair:sales", ada), 400, "set full_feature_names")
	expect(request("web_shop_pair:sales", ada), 400, "pair needs the join key user and item, or pair_key")
	expect(request(sales, `"user":["x"]`), 400, "not a valid int")
	expect(request(sales, ada+`,"item":[]`), 400, "entities")
	expect(request(sales, ada+`,"z":[1,2]`), 400, "the same length")
	expect(request(sales, `"user":1`), 400, "want a list")
	for _, key := range []string{"null", "1.5", "[1]", "{}", "9223372036854775808"} {
		expect(request(sales, `"user":[1,`+key+`]`), 400, "entities.user[1]")
	}
	for _, rows := range []int{1001, 100_000} {
		expect(request(sales, `"user":[1`+strings.Repeat(",1", rows-1)+`]`), 400, "at most 1000 rows")
	}
	expect(`{"entities":{"user":[1]}}`, 400, "features")
	expect(`[`, 400, `want {"features"`)
	expect(request(sales, ada), 403, "trusted_origins", "Origin", "http://other.test")

	c.Apply(other)
	expect(request("web_shop_pair:sales", ada), 400, "could be web.shop_pair or web-shop.pair")
	c.Apply(strings.Replace(other, "app: web", "app: web_shop_user", 1))
	expect(service("web_shop_user", ada, false), 400, "could be web-shop.user or web_shop_user.*")
}
