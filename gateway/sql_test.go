package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/sqlvalue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
)

const (
	endlessScan = "SELECT count(*) FROM generate_series(1, 1e18)"
	endlessRows = "SELECT value, zeroblob(1000) FROM generate_series(1, 1e18)"
)

func (c caller) sqlContext() context.Context {
	if c.token == "" {
		return c.s.t.Context()
	}
	return metadata.AppendToOutgoingContext(c.s.t.Context(), "authorization", "Bearer "+c.token)
}

// answerTo returns the rows of a query, or the reason and message of its error.
func (c caller) answerTo(req *sqlv1.QueryRequest) string {
	res, err := sqlv1.NewSQLServiceClient(c.conn).Query(c.sqlContext(), req)
	if err != nil {
		return answer.FromStatus(err).Reason + " " + answer.FromStatus(err).Message
	}
	var rows []string
	for _, row := range res.Rows {
		var values []string
		for i, v := range row.Values {
			values = append(values, fmt.Sprint(sqlvalue.Typed(res.Columns[i], v)))
		}
		rows = append(rows, strings.Join(values, " "))
	}
	if res.Truncated {
		rows = append(rows, "...")
	}
	return strings.Join(rows, "; ")
}

// expectSQL matches a want that ends in * as a prefix.
func (c caller) expectSQL(text, want string) {
	c.s.t.Helper()
	got := c.answerTo(&sqlv1.QueryRequest{Sql: text})
	if prefix, ok := strings.CutSuffix(want, "*"); got != want && (!ok || !strings.HasPrefix(got, prefix)) {
		c.s.t.Errorf("%s\n got %.300s\nwant %s", text, got, want)
	}
}

func (c caller) streamSQL(ctx context.Context, text string) sqlv1.SQLService_StreamQueryClient {
	stream := orPanic(sqlv1.NewSQLServiceClient(c.conn).StreamQuery(ctx, &sqlv1.StreamQueryRequest{Sql: text}))
	if first := orPanic(stream.Recv()); len(first.Columns) == 0 {
		c.s.t.Fatalf("the first response has no columns: %v", first)
	}
	return stream
}

func (c caller) askJSON(grain, event, payload string) {
	c.fetch(v1.EventService_Ask_FullMethodName, "application/json",
		fmt.Sprintf(`{"event":{"grain":%q,"type":%q,"json":%s}}`, grain, event, payload))
}

func TestSQLTablesAndRoles(t *testing.T) {
	t.Parallel()
	s := startSecured(t, boxes.MustDefine())
	admin := s.admin
	admin.askJSON("account/007", "Charged", `{"transactionId":"a","merchant":"m","amountCents":100}`)
	before := timestamppb.Now()
	admin.askJSON("account/007", "Charged", `{"transactionId":"b","merchant":"m","amountCents":20}`)
	admin.askJSON("account/7", "Charged", `{"transactionId":"c","merchant":"m","amountCents":-1}`)
	admin.askJSON("account/7", "Authorize", `{"transactionId":"d","merchant":"m","amountCents":5}`)
	admin.askJSON("probe/p", "Announce", `{"value":4,"times":2}`)
	admin.askJSON("probe/p", "Remind", `{"value":5,"afterMicros":3600000000}`)
	admin.askJSON("box/b", "Charged", `{"transactionId":"panic"}`)
	ctx, topics := t.Context(), pb.NewTopicServiceClient(admin.conn)
	orPanic(topics.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "web.orders"}}))
	orPanic(topics.Publish(ctx, &pb.PublishRequest{Topic: "web.orders", Messages: []*pb.TopicMessage{
		{Key: "k", Text: `{"n":1}`, Headers: map[string]string{"h": "v"}}, {Key: "k", Text: `{"n":2}`}}}))
	orPanic(pb.NewSubscriptionServiceClient(admin.conn).CreateSubscription(ctx, &pb.CreateSubscriptionRequest{
		Subscription: &pb.Subscription{Name: "billing", Stream: "web.orders"}, Start: &pb.Start{Beginning: true}}))

	admin.expectSQL("SELECT key, cents FROM account ORDER BY key", "007 120; 7 0")
	admin.expectSQL("SELECT cents FROM account WHERE key = 7", "0")
	admin.expectSQL("SELECT transaction_id FROM account_charged ORDER BY seq", "a; b")
	admin.expectSQL("SELECT data ->> 'amount_cents' FROM account_events WHERE reason IS NOT NULL", "-1")
	admin.expectSQL(`SELECT e.transaction_id, r.data ->> 'outcome' FROM account_authorize e
		JOIN account_replies r USING (key, seq)`, "d OUTCOME_APPROVE")
	admin.expectSQL("SELECT _value ->> 'outcome' FROM account_authorize", "OUTCOME_APPROVE")
	admin.expectSQL("SELECT _value ->> 'outcome' FROM account_authorize WHERE key IN (SELECT key FROM account)",
		"OUTCOME_APPROVE")
	admin.expectSQL("SELECT grain, sum(data ->> 'value') FROM probe_values", "probe/p 8")
	admin.expectSQL("SELECT data ->> 'n', headers FROM web_orders ORDER BY 1", `1 {"h":"v"}; 2 {}`)
	admin.expectSQL(`SELECT count(*), count(b.id) FROM web_orders a
		FULL JOIN web_orders b ON a.id = b.id AND a.data ->> 'n' = 1`, "3 2")
	admin.expectSQL("SELECT name, stream, lag FROM system_subscriptions", "billing web.orders 2")
	admin.expectSQL("SELECT grain FROM system_reminders", "probe/p")
	admin.expectSQL("SELECT grain FROM system_dead_letters", "box/b")
	admin.expectSQL("SELECT count(*) > 0 FROM system_shards s JOIN system_nodes n ON n.id = leader", "1")
	admin.expectSQL("SELECT * FROM granary_auth", "INVALID_SQL sql: no such table*")
	admin.expectSQL(`SELECT * FROM "events:granary.auth"`, "INVALID_SQL sql: no such table*")
	for text, want := range map[string]string{
		"SELECT key, cents FROM account": "007 100", "SELECT count(*) FROM account_charged": "1",
		"SELECT 1 FROM system_nodes": "INVALID_SQL sql: system_nodes has no history, so it cannot be read at a past time",
	} {
		if got := admin.answerTo(&sqlv1.QueryRequest{Sql: text, At: before}); got != want {
			t.Errorf("%s in the past: got %s, want %s", text, got, want)
		}
	}
	if got := admin.answerTo(&sqlv1.QueryRequest{Sql: "SELECT 1 FROM account", At: &timestamppb.Timestamp{}}); got != "" {
		t.Errorf("accounts in 1970: %s", got)
	}

	reader := admin.withToken(s.key("reader", "read:account")).withCertificate("")
	reader.expectSQL("SELECT count(*) FROM account", "2")
	reader.expectSQL("SELECT count(*) FROM system_reminders", "0")
	reader.expectSQL("SELECT count(*) FROM system_dead_letters", "0")
	reader.expectSQL("SELECT count(*) FROM system_subscriptions", "0")
	reader.expectSQL("SELECT 1 FROM account WHERE key IN (SELECT key FROM probe)", denied+"*")
	reader.expectSQL("SELECT 1 FROM probe_events", denied+"*")
	reader.expectSQL("SELECT 1 FROM fraud_alerts", denied+"*")
	reader.expectSQL("SELECT 1 FROM web_orders", denied+"*")
	reader.expectSQL("SELECT 1 FROM system_shards", denied+"*")
	reader.withToken(s.key("analyst", "read:merchant")).expectSQL("SELECT count(*) FROM granary_scorer_score", "0")
	consumer := reader.withToken(s.key("consumer", "read:stream/web.orders"))
	consumer.expectSQL("SELECT count(*) FROM web_orders", "2")
	var names []string
	list := orPanic(sqlv1.NewSQLServiceClient(consumer.conn).ListTables(consumer.sqlContext(), &sqlv1.ListTablesRequest{}))
	for _, table := range list.Tables {
		names = append(names, table.Name)
	}
	want := []string{"system_cases", "system_dead_letters", "system_nodes", "system_reminders", "system_subscriptions",
		"web_orders"}
	if !slices.Equal(names, want) {
		t.Errorf("listed %v, want %v", names, want)
	}
	list = orPanic(sqlv1.NewSQLServiceClient(admin.conn).ListTables(ctx, &sqlv1.ListTablesRequest{}))
	for _, table := range list.Tables {
		admin.expectSQL("SELECT count(*) >= 0 FROM (SELECT DISTINCT * FROM "+table.Name+")", "1")
	}
}

func TestSQLResultSizes(t *testing.T) {
	t.Parallel()
	c := startSecured(t).admin
	for maxRows, want := range map[uint32]string{2: "1; 2; ...", 3: "1; 2; 3"} {
		if got := c.answerTo(&sqlv1.QueryRequest{Sql: "VALUES (1), (2), (3)", MaxRows: maxRows}); got != want {
			t.Errorf("max_rows %d: got %s", maxRows, got)
		}
	}
	c.expectSQL("SELECT zeroblob(3500000)", sql.LimitExceeded+" a row*")
	const rows = 20_000
	stream := c.streamSQL(t.Context(), fmt.Sprint("SELECT value, zeroblob(300) FROM generate_series(1, ", rows, ")"))
	for last := int64(0); ; {
		res, err := stream.Recv()
		if err != nil {
			if !errors.Is(err, io.EOF) || last != rows {
				t.Fatalf("after %d rows: %v", last, err)
			}
			return
		}
		for _, row := range res.Rows {
			if last++; row.Values[0].GetInteger() != last {
				t.Fatalf("row %d is %v", last, row.Values[0])
			}
		}
	}
}

// The Python and TypeScript clients read results in this way.
func TestSQLAsServerSentEvents(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	c, path := s.admin, sqlv1.SQLService_StreamQuery_FullMethodName
	eventsOf := func(text string) string {
		res := orPanic(c.web.Post("https://"+c.addr+path, "application/json", reader(fmt.Sprintf(`{"sql":%q}`, text))))
		defer res.Body.Close()
		return string(orPanic(io.ReadAll(res.Body)))
	}
	const end = "\n\nevent: end\ndata: {}\n\n"
	large := eventsOf("SELECT zeroblob(1000) FROM generate_series(1, 4000)") // more than one response holds
	if rows := strings.Count(large, `"blob"`); rows != 4000 || !strings.HasSuffix(large, end) {
		t.Errorf("got %d rows in %.300s", rows, large)
	}
	if failed := eventsOf("SELECT zeroblob(3500000)"); !strings.Contains(failed, "\n\nevent: error\n") ||
		!strings.Contains(failed, sql.LimitExceeded) || strings.Contains(failed, end) {
		t.Errorf("a query that failed after its start: %.300s", failed)
	}
	other := c.withToken(s.key("k", "read:probe")).withCertificate("")
	if f := other.fetch(path, "application/json", `{"sql":"SELECT 1 FROM account"}`); f.reason != denied {
		t.Errorf("without the role: %+v", f)
	}
}

func TestSQLSlotsAndStop(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	c := s.serve(func(o *gateway.Options) { o.Limits.SQLQueries = 1 }).withCertificate(s.dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.streamSQL(ctx, endlessRows) // never read
	c.expectSQL("SELECT 1", sql.LimitExceeded+" the node is already running 1*")
	cancel()

	stream := c.streamSQL(t.Context(), endlessScan)
	if progress := orPanic(stream.Recv()); len(progress.Rows) > 0 || progress.Stats.Elapsed.AsDuration() == 0 {
		t.Errorf("want progress, got %v", progress)
	}
	c.gateway.Stop(t.Context())
	var err error
	for err == nil {
		_, err = stream.Recv()
	}
	if r := answer.FromStatus(err); r.Reason != answer.NodeStopping {
		t.Errorf("after Stop: %+v", r)
	}
}

func TestSQLTimeLimitFreesTheSlotOfAStalledClient(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	c := s.serve(func(o *gateway.Options) { o.Limits.SQLQueries, o.Limits.SQLTimeout = 1, time.Second }).
		withCertificate(s.dir)
	stream := c.streamSQL(t.Context(), endlessRows)
	for c.answerTo(&sqlv1.QueryRequest{Sql: "SELECT 1"}) != "1" {
		t.Log("waiting for the slot")
	}
	var err error
	for err == nil {
		_, err = stream.Recv()
	}
	if r := answer.FromStatus(err); r.Reason != sql.LimitExceeded || !strings.Contains(r.Message, "limits.sql-timeout") {
		t.Errorf("got %+v", r)
	}
}
