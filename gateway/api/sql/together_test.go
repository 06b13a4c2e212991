package sql_test

import "testing"

func TestTogetherInTables(t *testing.T) {
	f := start(t, `
app: store
events: {view: {fields: {visitor: string, item: int, at: time}, time: at}}
entities:
  visitor: {key: visitor, features: {n: {count: view}}}
  item: {key: item, features: {also: {together: view.item, by: visitor}}}
`)
	f.Send("view", `{"visitor":"ada","item":1,"at":"2020-01-01"}`, `{"visitor":"ada","item":2,"at":"2020-01-02"}`,
		`{"visitor":"bob","item":1,"at":"2020-01-03"}`, `{"visitor":"bob","item":3,"at":"2020-01-04"}`)
	f.expect("SELECT item, also FROM store_item WHERE item > 1 ORDER BY 1", "2 [1]; 3 [1]")
	f.expect("SELECT also FROM store_item WHERE item = 1 AND _at = '2020-01-03'", "[2]")
	f.expect("SELECT item_also FROM store_view_features", "NULL; NULL; [2]; NULL")
}
