package sql_test

import (
	"slices"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestSyncExplainsEachMissingRow(t *testing.T) {
	f, first, _ := startRanked(t)
	client := sqlv1.NewSyncServiceClient(f.server.Conn)
	idsOf := func(table string) []string { return f.query(`SELECT _granary_row FROM "sync:` + table + `"`) }
	ids := map[string][]string{}
	for _, name := range strings.Fields("home home_features home_shown home_shown_features click bought_label") {
		described, err := client.DescribeSync(t.Context(), &sqlv1.DescribeSyncRequest{Table: "store_" + name})
		f.must(described, err)
		ids[described.Table] = idsOf(described.Table)
	}
	check := func(wantRemoved int) {
		t.Helper()
		var total int
		for table, all := range ids {
			removed, err := client.FindRemovedRows(t.Context(), &sqlv1.FindRemovedRowsRequest{Table: table, Rows: all})
			f.must(removed, err)
			total += len(removed.Rows)
			got := slices.Sorted(slices.Values(append(idsOf(table), removed.Rows...)))
			if !slices.Equal(got, slices.Compact(slices.Sorted(slices.Values(all)))) {
				t.Errorf("%s had %q; it has %q, and %q are removed", table, all, idsOf(table), removed.Rows)
			}
		}
		if total != wantRemoved {
			t.Errorf("%d rows are removed, want %d", total, wantRemoved)
		}
	}
	testapp.Compact(t, f.server.Conn)
	check(0)
	f.must(appv1.NewRetractionServiceClient(f.server.Conn).RetractEvents(t.Context(),
		&appv1.RetractEventsRequest{App: f.App, Event: "bought_label", Ids: []string{first}}))
	check(1)
	f.must(f.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: f.App, Entity: "visitor", Key: "ada"}))
	check(16) // with the click on her list, which its item stores

	for table, want := range map[string]string{"store_item": "can be synced", "none": "no such table",
		"store_home": "not a row id"} {
		_, err := client.FindRemovedRows(t.Context(), &sqlv1.FindRemovedRowsRequest{Table: table, Rows: []string{"1/x"}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", table, err)
		}
	}
}

func TestSyncLinksALabelToTheOwnerOfItsEvent(t *testing.T) {
	f := start(t, checkedApp)
	f.Send("payment", `{"id":1,"card":"ada"}`, `{"id":2,"card":"bob"}`)
	f.Send("chargeback", `{"id":1}`, `{"id":2}`)
	const table = "app:pay/chargeback"
	ids := f.query(`SELECT '1/0/' || _granary_labelled FROM "sync:` + table + `" ORDER BY id`)
	f.must(f.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: f.App, Entity: "card", Key: "ada"}))
	removed, err := sqlv1.NewSyncServiceClient(f.server.Conn).FindRemovedRows(t.Context(),
		&sqlv1.FindRemovedRowsRequest{Table: table, Rows: ids, OnlyErased: true})
	if err != nil || len(ids) != 2 || !slices.Equal(removed.Rows, ids[:1]) || strings.Contains(ids[0], "ada") {
		t.Errorf("of %q, %q are removed: %v", ids, removed.GetRows(), err)
	}
}

func TestSyncListsRetractedLabels(t *testing.T) {
	f, first, _ := startRanked(t)
	const shown = `"sync:retracted:features:store/home_shown"`
	clicked := f.query("SELECT '_id', _id, 'clicked', _clicked_time, NULL FROM store_home_shown_features WHERE clicked")
	item := strings.Fields(clicked[0])[1]
	for event, id := range map[string]string{"click": item, "bought_label": first} {
		f.must(appv1.NewRetractionServiceClient(f.server.Conn).RetractEvents(t.Context(),
			&appv1.RetractEventsRequest{App: f.App, Event: event, Ids: []string{id}}))
	}
	f.Send("bought_label", `{"id":"`+first+`","value":false}`)
	f.expect("SELECT id_column, id, label_column, old_time, new_value FROM "+shown, clicked[0])
	f.expect(`SELECT id, label_column, new_value, new_time > old_time FROM "sync:retracted:features:store/home"`,
		first+" bought 0 1")
	f.expect("SELECT count(*) FROM "+shown+" WHERE time >= datetime('now', '+1 hour')", "0")
}
