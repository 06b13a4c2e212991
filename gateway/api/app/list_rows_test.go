package app_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const (
	shopWithoutLists = `
app: shop
edition: 2
events:
  sale: {fields: {id: string, user: string, ip: string}, id: id}
entities:
  user: {key: user, features: {sales: {count: sale}}}
`
	listingShop = shopWithoutLists + `
lists:
  names: {type: string, ignore_case: true}
  places: {type: cidr, columns: {country: string, risk: int}}
decide:
  sale:
    rules:
      - {name: named, when: user in lists.names, then: decline}
      - {name: abroad, when: "lists.places[ip].country != 'DE'", then: review}
`
)

func serveListingShop(t *testing.T) (web, *testapp.Client) {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(listingShop)
	return web{t, s.Addr(), s.Conn}, c
}

func ruleFor(c *testapp.Client, user, ip string) string {
	d := c.Decide("sale", fmt.Sprintf(`{"id":%q,"user":%q,"ip":%q}`, rand.Text(), user, ip))
	return d.Rule + strings.Join(d.Unavailable, ",")
}

func TestNamedListsDecideAtOnce(t *testing.T) {
	w, c := serveListingShop(t)
	equal(t, ruleFor(c, "ann", "10.1.0.1"), "")
	w.expect("POST /lists/places/replace",
		`{"rows":[{"key":"10.0.0.0/8","country":"DE"},{"key":"10.1.0.0/16","country":"FR"}]}`, 200, `{"size":2}`)
	w.expect("POST /events/sale", `{"id":"1","user":"bob","ip":"10.1.0.1"}`, 200, `{"accepted":1,"duplicates":0,`+
		`"id":"1","outcome":"review","rule":"abroad","lookups":[{"list":"names","key":"bob","entry":null,"values":{}},`+
		`{"list":"places","key":"10.1.0.1","entry":"10.1.0.0/16","values":{"country":"FR","risk":null}}],`+
		`"matched":["abroad"],"scores":{},"features":{"user.sales":0},"contributions":[],"shadow":null,"version":1}`)
	w.expect("POST /lists/places/edit", `{"remove":["10.1.0.0/16","::1"],"add":[{"key":"10.0.0.0/8","country":"DE"}]}`,
		200, `{"changed":1,"size":1}`)
	equal(t, ruleFor(c, "ann", "10.1.0.1"), "")
	w.expect("GET /lists/places/rows?find=10.1.0.1", "", 200, `{"rows":[{"key":"10.0.0.0/8","country":"DE"}],"size":1}`)
	w.expect("POST /lists/names/edit", `{"add":["Ann"]}`, 200, `{"changed":1,"size":1}`)
	equal(t, ruleFor(c, "ANN", ""), "named")
	w.list("ip", "block", `"203.0.113.9/24"`, 1)
	equal(t, ruleFor(c, "bob", "203.0.113.7"), "block_list")
	w.expect("GET /lists/block_list/rows?find=ip/203.0.113.7", "", 200, `{"rows":[{"key":"ip/203.0.113.9/24"}],"size":1}`)
	w.expect("GET /lists/allow_list/rows", "", 200, `{"rows":[],"size":0}`)
	w.expect("POST /lists/block_list/replace", `{"rows":[]}`, 400, "change it with block, allow and unlist")
}

func TestErrorTextDoesNotReplaceAList(t *testing.T) {
	w, _ := serveListingShop(t)
	const replace = "POST /lists/names/replace"
	w.expect(replace, `{"rows":["404: Not Found"]}`, 400, "an error message")
	w.expect(replace, `{"rows":["404: Not Found"],"more":true}`, 400, "an error message")
	w.expect(replace, `{"rows":["access denied","b","c","d","e"]}`, 200, `{"size":5}`)
	w.expect(replace, `{"rows":["429 Too Many Requests","Try later"]}`, 400, "an error message")
	w.expect(replace, `{"rows":["access denied"]}`, 200, `{"size":1}`)
	w.expect(replace, `{"rows":["z"]}`, 200, `{"size":1}`)
}

func TestNamedListsRefuseBadRows(t *testing.T) {
	w, _ := serveListingShop(t)
	w.expect("GET /lists/place/rows", "", 404, `did you mean \"places\"`)
	w.expect("GET /lists/places/rows?find=10.0.0", "", 400, "is not an address")
	w.expect("POST /lists/names/replace", `{"rows":["<!DOCTYPE html>","<html>"]}`, 400, "start of a web page")
	w.expect("POST /lists/places/edit", `{}`, 400, "1 to 1000 rows")
	for body, want := range map[string]string{
		`{}`:                                    "rows is missing",
		`{"rows":["::1","10.0.0.0/33"]}`:        `rows[1]: \"10.0.0.0/33\" is not an address`,
		`{"rows":[{"country":"DE"}]}`:           "a row is a key or",
		`{"rows":[{"key":"::1","contry":"x"}]}`: `did you mean \"country\"`,
		`{"rows":[{"key":"::1","risk":1.5}]}`:   "risk must be a 64-bit integer",
		`{"rows":[],"uploadToken":"a/b.1"}`:     "not from an earlier response",
		`{"rows":[],"uploadToken":"a.1"}`:       "has ended or expired",
	} {
		w.expect("POST /lists/places/replace", body, 400, want)
	}
	w.expect("GET /lists/places/rows", "", 200, `{"rows":[],"size":0}`)
}

func startUpload(t *testing.T, c *testapp.Client, key string) (lastRequest string) {
	res, err := c.ReplaceList(t.Context(),
		&appv1.ReplaceListRequest{App: "shop", List: "names", Rows: []*appv1.ListRow{{Key: key}}, More: true})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`{"rows":["z"],"uploadToken":%q}`, res.UploadToken)
}

func TestListUploadIsAtomic(t *testing.T) {
	w, c := serveListingShop(t)
	w.expect("POST /lists/names/edit", `{"add":["old"]}`, 200, `{"changed":1,"size":1}`)
	last, interrupted := startUpload(t, c, "a"), startUpload(t, c, "b")
	w.expect("GET /lists/names/rows", "", 200, `{"rows":[{"key":"old"}],"size":1}`)
	for range 2 { // a retry
		w.expect("POST /lists/names/replace", last, 200, `{"size":2}`)
	}
	w.expect("GET /lists/names/rows", "", 200, `{"rows":[{"key":"a"},{"key":"z"}],"size":2}`)

	_, err := c.DeleteApp(t.Context(), &appv1.DeleteAppRequest{App: "shop"})
	for err == nil {
		time.Sleep(50 * time.Millisecond)
		_, err = c.GetApp(t.Context(), &appv1.GetAppRequest{App: "shop"})
	}
	c.Apply(listingShop)
	w.expect("POST /lists/names/replace", interrupted, 400, "has ended or expired")
	w.expect("GET /lists/names/rows", "", 200, `{"rows":[],"size":0}`)
}

func TestListsOutliveTheirDeclarations(t *testing.T) {
	w, c := serveListingShop(t)
	apply := func(source, warning string) {
		t.Helper()
		if got := fmt.Sprint(c.Apply(source).Warnings); !strings.Contains(got, warning) {
			t.Errorf("got %s, want %s", got, warning)
		}
	}
	w.expect("POST /lists/names/replace", `{"rows":["ann"]}`, 200, `{"size":1}`)
	w.expect("POST /lists/places/replace", `{"rows":[{"key":"::1","country":"FR","risk":3}]}`, 200, `{"size":1}`)
	last := startUpload(t, c, "a")
	changes := strings.NewReplacer(", ignore_case: true", "", "country: string, risk: int", "vpn: bool, country: string")
	apply(changes.Replace(listingShop), "names match as before")
	w.expect("POST /lists/names/replace", last, 400, "declaration has changed")
	w.expect("POST /lists/names/edit", `{"add":["bob"]}`, 400, "replace or clear the list first")
	w.expect("POST /lists/places/edit", `{"add":[{"key":"::2","vpn":true}]}`, 200, `{"changed":1,"size":2}`)
	w.expect("GET /lists/places/rows", "", 200,
		`{"rows":[{"key":"::1/128","country":"FR"},{"key":"::2/128","vpn":true}],"size":2}`)
	equal(t, ruleFor(c, "ANN", ""), "named")
	equal(t, ruleFor(c, "bob", "::1"), "abroad")

	apply(shopWithoutLists, "names keeps its rows")
	w.expect("GET /lists/names/rows", "", 200, `{"rows":[{"key":"ann"}],"size":1}`)
	w.expect("POST /lists/names/edit", `{"add":["bob"]}`, 404, "UNKNOWN_LIST")
	w.expect("POST /lists/names/replace", `{"rows":[]}`, 200, `{"size":0}`)
	w.expect("GET /lists/names/rows", "", 404, "UNKNOWN_LIST")
}

func TestConcurrentListEditsSurviveCompaction(t *testing.T) {
	const uploaded, writers = 20_000, 8
	w, c := serveListingShop(t)
	rows := make([]*appv1.ListRow, uploaded+1000*writers)
	for i := range rows {
		rows[i] = &appv1.ListRow{Key: fmt.Sprintf("%040d", i)}
	}
	_, err := client.ReplaceList(t.Context(), w.conn, "shop", "names", rows[:uploaded])
	if err != nil {
		t.Fatal(err)
	}
	var writing sync.WaitGroup
	for add := range slices.Chunk(rows[uploaded:], 1000) {
		writing.Go(func() {
			res, err := c.EditList(t.Context(), &appv1.EditListRequest{App: "shop", List: "names", Add: add})
			if res.GetChanged() != 1000 {
				t.Errorf("got %v (%v)", res, err)
			}
		})
	}
	writing.Wait()
	req := &appv1.GetListRowsRequest{App: "shop", List: "names", PageSize: 1000}
	for want := range slices.Chunk(rows, 1000) {
		res, err := c.GetListRows(t.Context(), req)
		sameKey := func(a, b *appv1.ListRow) bool { return a.Key == b.Key }
		if !slices.EqualFunc(res.GetRows(), want, sameKey) || int(res.Size) != len(rows) {
			t.Fatalf("the page from %s differs (%v)", want[0].Key, err)
		}
		req.PageToken = res.NextPageToken
	}
	equal(t, req.PageToken, "")
}
