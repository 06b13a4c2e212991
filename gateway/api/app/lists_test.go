package app_test

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (w web) list(name, action, keys string, changed int) {
	w.t.Helper()
	w.expect("POST /lists/"+name, fmt.Sprintf(`{"action":%q,"keys":[%s]}`, action, keys), 200,
		fmt.Sprintf(`{"changed":%d}`, changed))
}

func TestListsDecideAtOnce(t *testing.T) {
	w, c := serveGuardedShop(t)
	expect := func(event, want string) {
		t.Helper()
		d := c.Decide("sale", event)
		equal(t, d.Outcome+" "+d.Rule+" "+d.Listed, want)
	}
	const large = `{"user":"a","till":7,"cents":500}`
	expect(large, "decline large ")
	w.list("user", "allow", `"b","a","a"`, 2)
	expect(large, "approve allow_list user")
	found, err := c.GetLists(t.Context(), &appv1.GetListsRequest{App: "shop", KeyPrefix: "b"})
	if err != nil || len(found.Entries) != 1 || found.Entries[0].Key != "b" {
		t.Errorf("got %v (%v), want only the key b", found, err)
	}
	w.list("till", "block", `"+007"`, 1)
	expect(large, "decline block_list till")
	w.list("till", "unlist", `"07","8","x"`, 1)
	expect(large, "approve allow_list user")

	// The entry has ended when the call returns.
	w.expect("POST /lists/user", `{"action":"block","keys":["a"],"for":"1s"}`, 200, `{"changed":1}`)
	expect(large, "decline large ")
	w.expect("GET /lists", "", 200, `{"entries":[{"name":"user","key":"b","list":"allow"}]}`)
	w.expect("GET /lists/block_list/rows", "", 200, `{"rows":[],"size":0}`)
}

func TestListsRefuseWhatCannotMatch(t *testing.T) {
	w, _ := serveGuardedShop(t)
	const block = `{"action":"block","keys":["1"]}`
	w.expect("POST /lists/usr", block, 404, `did you mean \"user\"`)
	w.expect("POST /lists/at", block, 404, "UNKNOWN_LIST")
	w.expect("POST /lists/usr", `{"action":"unlist","keys":["1"]}`, 404, "UNKNOWN_LIST")
	w.expect("GET /lists/usr", "", 404, "UNKNOWN_LIST")
	for body, want := range map[string]string{
		`{"action":"block","keys":["1","x"]}`:           `keys[1]: \"x\" is not a valid int for till`,
		`{"action":"block","keys":[""]}`:                "keys[0]",
		`{"action":"block"}`:                            "give 1 to 100000",
		`{"action":"ban","keys":["1"]}`:                 "must be block, allow or unlist",
		`{"action":"block","keys":["1"],"for":"soon"}`:  "want a duration",
		`{"action":"block","keys":["1"],"for":"0s"}`:    "must be from 1s",
		`{"action":"unlist","keys":["1"],"for":"1h"}`:   "only to block and allow",
		`{"action":"block","keys":["1"],"until":"24h"}`: "unknown field",
	} {
		w.expect("POST /lists/till", body, 400, want)
	}
	w.expect("GET /lists/till", "", 200, `{"entries":[]}`)
}

func TestListsOutliveTheirNames(t *testing.T) {
	w, c := serveGuardedShop(t)
	w.list("till", "block", `"1"`, 1)
	c.Apply(strings.Replace(guardedShop, ", till: int", "", 1))
	w.expect("GET /lists/till", "", 200, `{"entries":[{"name":"till","key":"1","list":"block","unused":true}]}`)
	w.expect("POST /lists/till", `{"action":"block","keys":["2"]}`, 404, "UNKNOWN_LIST")
	w.list("till", "unlist", `"1"`, 1)
	w.expect("GET /lists", "", 200, `{"entries":[]}`)
}

func TestFullLists(t *testing.T) {
	w, c := serveGuardedShop(t)
	w.list("id", "allow", `"z"`, 1)
	req := &appv1.ChangeListsRequest{App: "shop", Name: "user", Action: appv1.ListAction_LIST_ACTION_BLOCK}
	for i := range 99_999 {
		req.Keys = append(req.Keys, fmt.Sprintf("%036d", i))
	}
	if _, err := c.ChangeLists(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	w.expect("POST /lists/user", `{"action":"block","keys":["x"]}`, 400, "at most 100000 keys")
	page, got := &appv1.GetListsResponse{}, []string{}
	for range 3 {
		var err error
		page, err = c.GetLists(t.Context(), &appv1.GetListsRequest{App: "shop", PageSize: 1, PageToken: page.NextPageToken})
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, page.Entries[0].Key)
	}
	equal(t, got, []string{"z", req.Keys[0], req.Keys[1]})
}

func TestShortEntryKeepsALongerBlock(t *testing.T) {
	w, _ := serveGuardedShop(t)
	const route = "POST /lists/user"
	w.list("user", "block", `"2001:DB8::7"`, 1)
	w.expect(route, `{"action":"block","keys":["2001:db8:0::7","b"],"for":"1s"}`, 200, `{"changed":1,"kept":1}`)
	w.expect(route, `{"action":"allow","keys":["2001:db8::7"],"for":"1s"}`, 400, "is blocked for longer")
	w.expect("GET /lists", "", 200, `{"entries":[{"name":"user","key":"2001:db8::7","list":"block"}]}`)
	w.expect(route, `{"action":"block","keys":["2001:db8::7"],"for":"1s","shorten":true}`, 200, `{"changed":1}`)
	w.expect("GET /lists", "", 200, `{"entries":[]}`)
}
