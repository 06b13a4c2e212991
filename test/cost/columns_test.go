//go:build unix

package cost_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const importedRows = 400

// importRows sends history in which every row has a false label, and no two rows have equal features.
func importRows(t *testing.T) (*testnode.Server, *testapp.Client) {
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: testapp.Catalog(), Shards: 1}})
	client := testapp.New(t, server.Conn)
	client.Apply(smallApp + "labels: {fraud: {of: payment}}\n")
	client.SampleNothing(server.Node().Router())
	req := &appv1.SendEventsRequest{App: client.App, Event: "payment", History: true, WaitAll: true, OmitDecisions: true}
	for i := range importedRows {
		req.Events = append(req.Events, fmt.Sprintf(`{"id":"p%d","card":"c%d","device":"d%d","shop":"s","cents":%d,"at":%d}`,
			i, i%20, i%40, 1000+i, lastDay.Unix()+int64(i)))
		req.FalseLabels = append(req.FalseLabels,
			&appv1.FalseLabel{Index: uint32(i), Name: "fraud", Time: timestamppb.New(lastDay.AddDate(0, 0, 7))})
	}
	res, err := client.SendEvents(t.Context(), req)
	must(t, err)
	if len(res.StoredLabels) != importedRows {
		t.Fatalf("the rows hold %d labels", len(res.StoredLabels))
	}
	return server, client
}

func TestImportedRowIsStoredOnce(t *testing.T) {
	server, _ := importRows(t)
	var log []byte
	var features [][]byte
	records := map[string]int{}
	for e, err := range server.Node().Store().LogEntries(1, 0) {
		must(t, err)
		log = append(log, e.GetData()...)
		reader, err := entry.Open(bytes.Clone(e.GetData()))
		for r, more := new(entry.Record), err == nil; more; {
			more, err = reader.Next(r)
			must(t, err)
			if more && r.Type.Numbered() {
				records[r.Kind]++
			}
			if more && r.Event == app.EventType {
				routing := &pb.Routing{}
				must(t, routing.UnmarshalVT(r.Value()))
				features = append(features, routing.Judgment.Values)
			}
		}
	}
	for i, values := range features {
		if n := bytes.Count(log, values); n != 1 {
			t.Fatalf("the features of row %d are in the log %d times", i, n)
		}
	}
	t.Logf("%d bytes per row, records: %v", len(log)/importedRows, records)
	if len(features) != importedRows || records[app.CaseKind] != importedRows || records[app.TallyKind] != importedRows {
		t.Errorf("%d rows have the records %v", len(features), records)
	}
	if perRow := len(log) / importedRows; perRow > 1600 {
		t.Errorf("a row takes %d bytes of log", perRow)
	}
}

func TestQuestionsOfSealedHistoryDecodeNoEntry(t *testing.T) {
	server, client := importRows(t)
	testapp.Compact(t, server.Conn)
	cost := func(ask func()) (records, bytes uint64) {
		records, bytes = scan.RecordsRead(), scan.ColumnBytesRead()
		ask()
		return scan.RecordsRead() - records, scan.ColumnBytesRead() - bytes
	}
	query := func(statement, want string) uint64 {
		records, bytes := cost(func() {
			if got := strings.Join(testapp.Query(t, server.Conn, statement), ", "); got != want {
				t.Errorf("%s: got %s, want %s", statement, got, want)
			}
		})
		if records > 0 {
			t.Errorf("%s decodes %d records", statement, records)
		}
		return bytes
	}
	grouped := query("SELECT outcome, count(*) FROM small_payment_decisions WHERE outcome = 'approve' GROUP BY 1",
		"approve 200")
	whole := query("SELECT count(_json || _incomplete IS NULL) FROM small_payment_decisions", "400")
	absent := query("SELECT count(*) FROM small_payment_decisions WHERE device = 'nobody'", "0")
	query("SELECT count(*) FROM small_payment_decisions WHERE device = 'd7'", "10")
	query("SELECT count(*), sum(fraud), max(card_tries_1d) FROM small_payment_features", "400 0 19")
	if grouped == 0 || grouped > whole/2 || absent > 0 {
		t.Errorf("a count reads %d bytes, all columns %d, and an unknown device %d", grouped, whole, absent)
	}

	records, _ := cost(func() {
		client.Apply(strings.Replace(smallApp, "      most:", "      least: {min: payment.cents}\n      most:", 1) +
			"labels: {fraud: {of: payment}}\n")
		client.AwaitBackfill()
	})
	if least := client.Features("card", "c3", lastDay.AddDate(0, 0, 1))["least"]; least != int64(1003) ||
		records > importedRows/2 {
		t.Errorf("the backfill decodes %d records, and gives %v", records, least)
	}
}
