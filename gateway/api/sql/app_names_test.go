package sql_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func appWithEvents(name string, events ...string) string {
	text := fmt.Sprintf("app: %s\nentities: {k: {key: k, features: {n: {count: pay}}}}\nevents:\n", name)
	for _, event := range append(events, "pay") {
		text += "  " + event + ": {fields: {k: int}}\n"
	}
	return text
}

func TestAnAppCannotTakeATableName(t *testing.T) {
	f := start(t, appWithEvents("mart"))
	f.Apply(appWithEvents("mart-eu"))
	f.Send("pay", `{"k":7}`)

	// Both add mart_eu_refund at once.
	files := []string{appWithEvents("mart-eu", "refund"),
		appWithEvents("mart", "eu_refund", "EU_pay", "eu_k", "eu_pay_decisions", "pay_features")}
	warnings := make([]string, len(files))
	var admins sync.WaitGroup
	for i, file := range files {
		admins.Go(func() {
			res, err := f.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: file})
			if err != nil {
				t.Error(err)
			}
			warnings[i] = strings.Join(res.GetWarnings(), "\n")
		})
	}
	admins.Wait()

	f.expect("SELECT k FROM mart_eu_pay", "7")
	f.expect("SELECT k, n FROM mart_eu_k", "7 1")
	f.expect("SELECT k, k_n FROM mart_eu_pay_features", "7 0")
	f.expect("SELECT count(outcome) FROM mart_eu_pay_decisions", "0")
	f.expect("SELECT count(k_n) FROM mart_pay_features", "0")
	f.expect(`SELECT count(*) FROM "app:mart/eu_pay"`, "0")
	if !strings.Contains(warnings[1], `"app:mart/EU_pay"`) {
		t.Errorf("mart was not told its table's name: %s", warnings[1])
	}
	list, err := sqlv1.NewSQLServiceClient(f.server.Conn).ListTables(t.Context(), &sqlv1.ListTablesRequest{})
	f.must(list, err)
	for _, table := range list.Tables {
		if !strings.HasPrefix(table.Source, "app:") || !strings.HasSuffix(table.Source, "refund") {
			continue
		}
		warned := strings.Contains(warnings[0]+warnings[1], table.Source)
		if warned == (table.Name == "mart_eu_refund") {
			t.Errorf("%s is named %s, with the warnings %q", table.Source, table.Name, warnings)
		}
	}
}
