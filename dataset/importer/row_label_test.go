package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const labelledSales = `
app: shop
events:
  sale: {fields: {id: string, at: time, user: string, shop: string}, id: id, time: at}
labels: {fraud: {of: sale}}
entities:
  user: {key: user, features: {sales: {count: sale}}}
  shop: {key: shop, features: {sales: {count: sale}, frauds: {count: fraud}}}
decide: {sale: {entity: user, rules: [{name: risky, when: shop.frauds > 2, then: review}]}}
`

// droppingConn drops the false labels of each request, so that the importer sends them as events.
type droppingConn struct{ grpc.ClientConnInterface }

func (c droppingConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, d, method, options...)
	return droppingStream{stream}, err
}

type droppingStream struct{ grpc.ClientStream }

func (s droppingStream) SendMsg(m any) error {
	if r, ok := m.(*appv1.StreamEventsRequest); ok {
		r.Batch.FalseLabels = nil
	}
	return s.ClientStream.SendMsg(m)
}

func startLabelled(t *testing.T) appFixture {
	s := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 2}})
	f := appFixture{testapp.New(t, s.Conn), s.Conn, "sale", func(string) {}}
	f.Apply(labelledSales)
	f.SampleNothing(s.Node().Router())
	return f
}

// labelledFile has a sale every 10 minutes. Every 20th has no label.
func labelledFile(rows int, isFraud func(row int) bool) string {
	var b strings.Builder
	b.WriteString("id,at,user,shop,fraud\n")
	for i := range rows {
		label := fmt.Sprint(isFraud(i))
		if i%20 == 19 {
			label = ""
		}
		fmt.Fprintf(&b, "s%d,%d,u%d,s,%s\n", i, 1_700_000_000+600*i, i%7, label)
	}
	return b.String()
}

// describe returns all that shows a label.
func (f appFixture) describe() []string {
	stats, err := f.GetAppStats(f.T.Context(), &appv1.GetAppStatsRequest{App: f.App})
	if err != nil {
		f.T.Fatal(err)
	}
	var totals []string
	for _, version := range stats.Decisions {
		totals = append(totals, version.Total.String())
	}
	explained, err := f.ExplainDecision(f.T.Context(), &appv1.ExplainDecisionRequest{App: f.App, Id: "s1"})
	return slices.Concat(totals, []string{fmt.Sprint(explained.GetLabels(), status.Code(err)),
		fmt.Sprint(f.Features("shop", "s", time.Time{}))},
		testapp.Query(f.T, f.conn, "SELECT id, shop_frauds, fraud, _fraud_time FROM shop_sale_features ORDER BY id"),
		testapp.Query(f.T, f.conn, "SELECT event_time, id, value, _json FROM shop_fraud_label ORDER BY 1, 2, 3"),
		testapp.Query(f.T, f.conn, "SELECT event_time, id, value FROM shop_fraud_label_features "+
			"WHERE event_time > '2023-11-22 00:00' ORDER BY 1, 2, 3"),
		testapp.Query(f.T, f.conn, "SELECT count(*) FROM shop_fraud_label_features"))
}

// follow returns the first rows of a continuous query with one column of text, in sorted order.
func (f appFixture) follow(statement string, rows int) (texts []string) {
	ctx, cancel := context.WithTimeout(f.T.Context(), time.Minute)
	defer cancel()
	stream, err := sqlv1.NewViewServiceClient(f.conn).Follow(ctx, &sqlv1.FollowRequest{
		Query: &sqlv1.ContinuousQuery{Sql: statement}, Start: &messagingv1.Start{Beginning: true}})
	for err == nil && len(texts) < rows {
		var res *sqlv1.FollowResponse
		res, err = stream.Recv()
		for _, row := range res.GetRows() {
			texts = append(texts, row.Values[0].GetText())
		}
	}
	if err != nil {
		f.T.Fatalf("after %d rows: %v", len(texts), err)
	}
	slices.Sort(texts)
	return texts
}

func TestRowsThatHoldTheirLabelsActAsLabelEvents(t *testing.T) {
	t.Parallel()
	held, sent := startLabelled(t), startLabelled(t)
	sent.conn = droppingConn{sent.conn}
	compare := func(step string, do func(f appFixture) any) {
		t.Helper()
		if got, want := fmt.Sprint(do(held)), fmt.Sprint(do(sent)); got != want {
			t.Fatalf("%s: got %s, want %s", step, got, want)
		}
		testkit.SucceedsSoon(t, func() error { // tallies follow their events
			got, want := held.describe(), sent.describe()
			for i := range max(len(got), len(want)) {
				if i >= min(len(got), len(want)) || got[i] != want[i] {
					return fmt.Errorf("after %s: got %q, want %q", step, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
				}
			}
			return nil
		})
	}
	load := func(isFraud func(int) bool) func(appFixture) any {
		return func(f appFixture) any {
			reports, err := f.merge(t.Context(), nil, "sale", labelledFile(60, isFraud))
			return fmt.Sprint(reports, err)
		}
	}
	undo := func(index int) func(appFixture) any {
		return func(f appFixture) any { return fmt.Sprint(f.options(nil).Undo(t.Context(), f.imports()[index])) }
	}
	early := func(f appFixture) any { return f.Send("fraud_label", `{"id":"s2","at":1700000000}`).Accepted }
	first, corrected := func(i int) bool { return i%10 == 0 }, func(i int) bool { return i%10 == 1 }

	compare("a label before its row", early)
	compare("the import", load(first))
	events := func(f appFixture) string {
		return testapp.Query(t, f.conn, "SELECT count(*) FROM shop_fraud_label WHERE _owner NOT LIKE 'user/%'")[0]
	}
	if events(held) != "7" || events(sent) != "58" {
		t.Fatalf("%s and %s labels are events", events(held), events(sent))
	}
	compare("a continuous query", func(f appFixture) any {
		return f.follow("SELECT id || ' ' || value || ' ' || event_time FROM shop_fraud_label", 58)
	})
	compare("its repetition", load(first))
	compare("a correction", load(corrected))
	retract := func(event string, ids ...string) func(appFixture) any {
		return func(f appFixture) any {
			res, err := appv1.NewRetractionServiceClient(f.conn).RetractEvents(t.Context(),
				&appv1.RetractEventsRequest{App: f.App, Event: event, Ids: ids})
			return fmt.Sprint(res.GetRetracted(), res.GetAlreadyRetracted(), res.GetUnknown(), err)
		}
	}
	compare("the retraction of labels", retract("fraud_label", "s2", "s3", "s11", "s19", "s20", "none"))
	compare("its repetition", retract("fraud_label", "s3", "s4"))
	compare("a label after its retraction", func(f appFixture) any {
		return f.Send("fraud_label", `{"id":"s4","at":1700900000}`).Accepted
	})
	compare("the undo of the correction", undo(1))
	compare("a redefinition of the label", func(f appFixture) any {
		f.Apply(strings.NewReplacer("{of: sale}", "{of: sale, by: report.sale}",
			"events:\n", "events:\n  report: {fields: {sale: string}}\n").Replace(labelledSales))
		return f.AwaitBackfill().Active.Number
	})
	compare("the retraction of a redefined label", retract("fraud_label", "s1", "s5"))
	compare("the undo of the import", undo(0))
	compare("another import", load(corrected))
}

func TestResumedImportHasEachLabelOnce(t *testing.T) {
	t.Parallel()
	f, file := startLabelled(t), labelledFile(200, func(i int) bool { return i%50 == 0 })
	_, err := f.merge(t.Context(), failAt(5, status.Error(codes.PermissionDenied, "killed")), "sale", file)
	if err == nil {
		t.Fatal("the import has ended")
	}
	reports, err := f.merge(t.Context(), nil, "sale", file)
	if err != nil || reports[0].Published+reports[0].AlreadyImported != 390 {
		t.Fatal(reports, err)
	}
	got := testapp.Query(t, f.conn, "SELECT count(*), count(DISTINCT id), sum(value) FROM shop_fraud_label")
	if got[0] != "190 190 4" {
		t.Errorf("the labels, their ids and the frauds are %s", got)
	}
}

// refusingConn fails its writes to the import log from the nth on, before they reach the node.
type refusingConn struct {
	grpc.ClientConnInterface
	n *atomic.Int32
}

func (c refusingConn) Invoke(ctx context.Context, method string, req, res any, options ...grpc.CallOption) error {
	if strings.Contains(method, "EventService") && c.n.Add(-1) <= 0 {
		return status.Error(codes.PermissionDenied, "killed")
	}
	return c.ClientConnInterface.Invoke(ctx, method, req, res, options...)
}

func TestResumedImportCountsEachLabelOnce(t *testing.T) {
	t.Parallel()
	f := startLabelled(t)
	for calls := range int32(8) {
		file := strings.ReplaceAll(labelledFile(10, func(int) bool { return false }), "\ns", fmt.Sprint("\n", calls, "-"))
		first, n := f, new(atomic.Int32)
		n.Store(calls)
		first.conn = refusingConn{f.conn, n}
		_, err := first.merge(t.Context(), nil, "sale", file)
		if calls == 0 && err == nil {
			t.Fatal("the import has ended")
		}
		reports, err := f.merge(t.Context(), nil, "sale", file)
		if err != nil || reports[0].Published+reports[0].AlreadyImported != 20 {
			t.Fatalf("after %d calls: %+v, %v", calls, reports, err)
		}
	}
}
