package app_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const rivals = 6

// expectOneWinner runs different writes at once, which have seen the same state, and repeats the one that succeeds.
func expectOneWinner(t *testing.T, present string, write func(rival int) error) (winner int) {
	t.Helper()
	errs := make([]error, rivals)
	var writing sync.WaitGroup
	for i := range errs {
		writing.Go(func() { errs[i] = write(i) })
	}
	writing.Wait()
	winner = slices.Index(errs, nil)
	for i, err := range errs {
		if i != winner && !strings.Contains(status.Convert(err).Message(), present) {
			t.Fatalf("write %d: got %v, want a refusal with %q", i, err, present)
		}
	}
	if winner < 0 {
		t.Fatalf("every write has failed: %v", errs)
	}
	if err := write(winner); err != nil {
		t.Fatalf("the retry has failed: %v", err)
	}
	return winner
}

func TestOneOfSimultaneousBlocksWins(t *testing.T) {
	w, c := serveListingShop(t)
	change := func(action appv1.ListAction, d *durationpb.Duration, seen *appv1.SeenEntry) error {
		_, err := c.ChangeLists(t.Context(), &appv1.ChangeListsRequest{App: "shop", Name: "user", Keys: []string{"ann"},
			Action: action, Duration: d, Seen: seen})
		return err
	}
	expectOneWinner(t, `user "ann" is blocked (until`, func(rival int) error {
		return change(appv1.ListAction_LIST_ACTION_BLOCK, durationpb.New(time.Duration(rival+1)*time.Hour),
			&appv1.SeenEntry{})
	})
	ended := &appv1.SeenEntry{Listed: true, Blocked: true, ExpireTime: timestamppb.New(time.Unix(1, 0))}
	for _, seen := range []*appv1.SeenEntry{{}, {Listed: true}, {Listed: true, Blocked: true}, ended} {
		if change(appv1.ListAction_LIST_ACTION_ALLOW, nil, seen) == nil {
			t.Fatalf("a block was lifted by a caller that has seen %v", seen)
		}
	}
	listed, err := c.GetLists(t.Context(), &appv1.GetListsRequest{App: "shop"})
	equal(t, err, nil)
	seen := &appv1.SeenEntry{Listed: true, Blocked: true, ExpireTime: listed.Entries[0].ExpireTime}
	for range 2 { // a retry
		equal(t, change(appv1.ListAction_LIST_ACTION_UNLIST, nil, seen), nil)
	}
	equal(t, change(appv1.ListAction_LIST_ACTION_ALLOW, nil, ended), nil)
	w.expect("GET /lists/allow_list/rows", "", 200, `{"rows":[{"key":"user/ann"}],"size":1}`)
}

func TestOneOfSimultaneousRowEditsWins(t *testing.T) {
	w, c := serveListingShop(t)
	w.expect("POST /lists/places/replace", `{"rows":[{"key":"::1","country":"BR"}]}`, 200, `{"size":1}`)
	for i, seen := range []string{`{"country":"BR"}`, ""} {
		key := fmt.Sprint("::", i+1)
		winner := expectOneWinner(t, `the row of "`+key+`/128" is {"risk":`, func(rival int) error {
			_, err := c.EditList(t.Context(), &appv1.EditListRequest{App: "shop", List: "places",
				Add:  []*appv1.ListRow{{Key: key, Json: fmt.Sprintf(`{"risk":%d}`, rival)}},
				Seen: []*appv1.ListRow{{Key: key, Json: seen}}})
			return err
		})
		w.expect("GET /lists/places/rows?find="+key, "", 200,
			fmt.Sprintf(`{"rows":[{"key":"%s/128","risk":%d}],"size":%d}`, key, winner, i+1))
	}
}

func TestOneOfSimultaneousReplacementsWins(t *testing.T) {
	w, c := serveListingShop(t)
	replace := func(key, revision string) error {
		_, err := c.ReplaceList(t.Context(), &appv1.ReplaceListRequest{App: "shop", List: "names",
			Rows: []*appv1.ListRow{{Key: key}}, SeenRevision: revision})
		return err
	}
	revision := func() string {
		res, err := c.GetListRows(t.Context(), &appv1.GetListRowsRequest{App: "shop", List: "names"})
		equal(t, err, nil)
		return res.Revision
	}
	seen := revision()
	winner := expectOneWinner(t, "names has the revision", func(rival int) error {
		return replace(fmt.Sprint(rival), seen)
	})
	seen = revision()
	w.expect("POST /lists/names/edit", `{"add":["ann"]}`, 200, `{"changed":1,"size":2}`)
	if replace("bob", seen) == nil {
		t.Error("a replacement has removed a row that its caller has not seen")
	}
	w.expect("GET /lists/names/rows", "", 200, fmt.Sprintf(`{"rows":[{"key":"%d"},{"key":"ann"}],"size":2}`, winner))
}

func TestMergeKeepsTheOtherColumns(t *testing.T) {
	w, c := serveListingShop(t)
	var writing sync.WaitGroup
	for _, values := range []string{`{"country":"BR"}`, `{"risk":9007199254740993}`} {
		writing.Go(func() {
			_, err := c.EditList(t.Context(), &appv1.EditListRequest{App: "shop", List: "places", Merge: true,
				Add: []*appv1.ListRow{{Key: "::1", Json: values}}})
			equal(t, err, nil)
		})
	}
	writing.Wait()
	edit := func(body string, changed int, values string) {
		t.Helper()
		w.expect("POST /lists/places/edit", body, 200, fmt.Sprintf(`{"changed":%d,"size":1}`, changed))
		w.expect("GET /lists/places/rows", "", 200, `{"rows":[{"key":"::1/128",`+values+`}],"size":1}`)
	}
	edit(`{"merge":true,"add":["::1"]}`, 0, `"country":"BR","risk":9007199254740993`)
	edit(`{"merge":true,"add":[{"key":"::1","country":null}]}`, 1, `"risk":9007199254740993`)
	edit(`{"merge":true,"add":[{"key":"::1","country":"DE"}],"remove":["::1"]}`, 1, `"country":"DE"`)
	edit(`{"add":[{"key":"::1","risk":1}]}`, 1, `"risk":1`)
}

func TestPinNeedsAPosition(t *testing.T) {
	t.Parallel()
	s, c := testapp.Serve(t)
	w := web{t, s.Addr(), s.Conn}
	c.Apply(`
app: shop
events: {sale: {fields: {item: string}}, home: {fields: {user: string}}}
entities:
  user: {key: user, features: {visits: {count: home}}}
  item: {key: item, features: {sales: {count: sale}}}
lists: {top: {type: string, columns: {position: int}}}
rank: {home: {each: item, from: request, score: item.sales, pin: lists.top}}`)
	const refusal = "position must be a whole number from 1"
	w.expect("POST /lists/top/edit", `{"add":[{"key":"a","position":0}]}`, 400, refusal)
	w.expect("POST /lists/top/replace", `{"rows":["a"]}`, 400, refusal)
	w.expect("POST /lists/top/edit", `{"add":[{"key":"a","position":1}]}`, 200, `{"changed":1,"size":1}`)
}
