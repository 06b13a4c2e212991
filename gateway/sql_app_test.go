package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/gateway"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
)

func TestSQLTablesOfAppsNeedTheirRole(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	client := appv1.NewAppServiceClient(s.admin.conn)
	source := func(name, more string) string {
		return "{app: " + name + ", events: {e: {fields: {k: string}}}, entities: {k: {key: k, features: {n: {count: e}}}}" +
			more + "}"
	}
	for _, name := range []string{"mine", "other"} {
		orPanic(client.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: source(name, "")}))
		orPanic(client.SendEvents(t.Context(), &appv1.SendEventsRequest{App: name, Event: "e",
			Events: []string{`{"k":"a"}`}, WaitAll: true}))
	}
	reader := s.admin.withToken(s.key("reader", "read:app/mine", "admin:stream/v")).withCertificate("")
	for _, table := range []string{"_k", "_e", "_e_features"} {
		reader.expectSQL("SELECT k FROM mine"+table, "a")
		reader.expectSQL("SELECT k FROM other"+table, sql.InvalidSQL+" sql: no such table*")
	}
	reader.expectSQL("SELECT count(*) FROM mine_e_decisions", "0")
	for _, table := range []string{"APP_e", "APP_e_decisions", `"app:APP/e"`} {
		refusals := func(app string) string {
			statement := "SELECT * FROM " + strings.ReplaceAll(table, "APP", app)
			query := &sqlv1.ContinuousQuery{Sql: statement}
			text := fmt.Sprint(
				reader.expect(sql.InvalidSQL, sqlv1.SQLService_Query_FullMethodName, &sqlv1.QueryRequest{Sql: statement}),
				reader.call(sqlv1.SQLService_StreamQuery_FullMethodName, &sqlv1.StreamQueryRequest{Sql: statement}),
				reader.call(sqlv1.ViewService_Follow_FullMethodName, &sqlv1.FollowRequest{Query: query}),
				reader.call(sqlv1.ViewService_CreateView_FullMethodName, &sqlv1.CreateViewRequest{View: "v", Query: query}))
			return strings.ReplaceAll(text, app, "APP")
		}
		if existing, absent := refusals("other"), refusals("absent"); existing != absent {
			t.Errorf("an app that exists gets %s, and one that does not %s", existing, absent)
		}
	}
	list := orPanic(sqlv1.NewSQLServiceClient(reader.conn).ListTables(reader.sqlContext(), &sqlv1.ListTablesRequest{}))
	var names []string
	for _, table := range list.Tables {
		if table.Type != sqlv1.TableType_TABLE_TYPE_SYSTEM {
			names = append(names, table.Name)
		}
	}
	if want := []string{"mine_e", "mine_e_features", "mine_k"}; !slices.Equal(names, want) {
		t.Errorf("listed %v, want %v", names, want)
	}

	const backtest = appv1.BacktestService_BacktestApp_FullMethodName
	file := func(name string) *appv1.BacktestAppRequest {
		return &appv1.BacktestAppRequest{Source: source(name, ", decide: {e: {otherwise: pass}}")}
	}
	reader.expect("", backtest, file("mine"))
	reader.expect(denied, backtest, file("other"))
	reader.expect(denied, backtest, file("absent"))

	small := s.serve(func(o *gateway.Options) { o.Limits.SQLTempSpace = 64 }).withCertificate(s.dir)
	small.expectSQL("SELECT * FROM mine_e_features", sql.LimitExceeded+" the query exceeded the temporary file limit*")
}
