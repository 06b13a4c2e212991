//go:build unix

package cost_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const paymentsPerDay = 100

var lastDay = time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC)

// scanned counts records and the bytes of columns. Either grows with what a question reads.
func scanned() uint64 { return scan.RecordsRead() + scan.ColumnBytesRead() }

// recordsRead seals some days of history, and returns what the shard reads for each question about the last one.
func recordsRead(t *testing.T, days int) map[string]uint64 {
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: testapp.Catalog(), Shards: 1}})
	sendDay := func(client *testapp.Client, age int) {
		var payments []string
		for i := range paymentsPerDay {
			at := lastDay.AddDate(0, 0, -age).Add(time.Duration(i) * time.Minute).Format(time.RFC3339)
			payments = append(payments,
				fmt.Sprintf(`{"id":"p%d-%d","card":"c%[2]d","device":"d%[2]d","shop":"s%[2]d","at":%q}`, age, i, at))
		}
		client.Send("payment", payments...)
	}
	client, other := testapp.New(t, server.Conn), testapp.New(t, server.Conn)
	client.Apply(smallApp)
	other.Apply(strings.Replace(smallApp, "app: small", "app: other", 1))
	sendDay(other, 0) // it must not make the old blocks look recent
	for age := days - 1; age > 0; age-- {
		sendDay(client, age)
	}
	testapp.Compact(t, server.Conn)
	sendDay(client, 0)
	testapp.Compact(t, server.Conn)

	read := map[string]uint64{}
	const recent = " WHERE event_time >= '2025-06-01'"
	for statement, rows := range map[string]int{
		"SELECT outcome, count(*) FROM small_payment_decisions" + recent + " GROUP BY 1 HAVING count(*) = 100": 1,

		"SELECT * FROM small_payment_features" + recent:           paymentsPerDay,
		"SELECT * FROM small_payment_decisions WHERE id = 'p1-7'": 1,
	} {
		before := scanned()
		res, err := sqlv1.NewSQLServiceClient(server.Conn).Query(t.Context(), &sqlv1.QueryRequest{Sql: statement})
		must(t, err)
		if len(res.Rows) != rows {
			t.Errorf("%s: %d rows, want %d", statement, len(res.Rows), rows)
		}
		read[statement] = scanned() - before
	}

	before := scanned()
	edit := &appv1.BacktestAppRequest{Source: strings.Replace(smallApp, ">= 10", ">= 0", 1),
		From: timestamppb.New(lastDay)}
	responses, err := appv1.NewBacktestServiceClient(server.Conn).BacktestApp(t.Context(), edit)
	must(t, err)
	var res *appv1.BacktestAppResponse
	for res.GetReport() == nil {
		res, err = responses.Recv()
		must(t, err)
	}
	if res.Tested != paymentsPerDay {
		t.Errorf("the backtest tested %d events", res.Tested)
	}
	read["backtest"] = scanned() - before
	return read
}

func TestSealedHistoryDoesNotAddToRecentQuestions(t *testing.T) {
	short, long := recordsRead(t, 4), recordsRead(t, 40)
	for question, few := range short {
		t.Logf("%d and %d records: %s", few, long[question], question)
		if few == 0 || long[question] > 2*few {
			t.Errorf("ten times the history more than doubles the records of %s", question)
		}
	}
}
