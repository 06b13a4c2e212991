package sql_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const payments = `
app: pay
events:
  payment:
    fields: {id: int, at: time, card: string, shop: int, cents: int, fee: double}
    time: at
  profile: {fields: {at: time, card: string, home: string}, time: at, store: all}
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d]}
      spend: {sum: payment.cents, over: 1d, where: cents > 0}
      fees: {stddev: payment.fee, over: 1d}
      p90: {quantile: payment.cents, q: 0.9, over: 1d}
      amounts: {distinct: payment.cents}
      home: {last: profile.home}
      homes: {last: profile.home, n: 2}
      idle: {since_last: payment}
  visit:
    key: [card, shop]
    features:
      usual: {top: payment.cents, over: 1h}
  shop:
    key: shop
    features:
      sales: {count: payment}
      latest: {max: payment.at}
derive:
  share: double(cents) / card.spend
  busy: card.tries_10m > 9
`

var noon = time.Date(2019, 7, 1, 12, 0, 0, 0, time.UTC)

type fixture struct {
	*testapp.Client
	server *testnode.Server
	// at is the journal time of the queries.
	at *timestamppb.Timestamp
}

func start(t *testing.T, file string) *fixture {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(file)
	return &fixture{Client: c, server: server}
}

func (f *fixture) must(_ any, err error) {
	f.T.Helper()
	if err != nil {
		f.T.Fatal(err)
	}
}

// cell writes a value of an app as SQL returns it.
func cell(v any) string {
	switch v := v.(type) {
	case nil:
		return "NULL"
	case bool:
		return map[bool]string{false: "0", true: "1"}[v]
	case time.Time:
		return v.Format(time.DateTime)
	case []any:
		var quoted []string
		for _, element := range v {
			quoted = append(quoted, strconv.Quote(element.(string)))
		}
		return "[" + strings.Join(quoted, ",") + "]"
	}
	return fmt.Sprint(v)
}

func line(row *sqlv1.Row) string {
	var cells []string
	for _, v := range row.Values {
		switch k := v.Kind.(type) {
		case *sqlv1.Value_Integer:
			cells = append(cells, cell(k.Integer))
		case *sqlv1.Value_Real:
			cells = append(cells, cell(k.Real))
		case *sqlv1.Value_Text:
			cells = append(cells, k.Text)
		default:
			cells = append(cells, cell(nil))
		}
	}
	return strings.Join(cells, " ")
}

// query returns the rows, or the reason and message of the error.
func (f *fixture) query(text string) (lines []string) {
	res, err := sqlv1.NewSQLServiceClient(f.server.Conn).Query(f.T.Context(), &sqlv1.QueryRequest{Sql: text, At: f.at})
	if err != nil {
		return []string{answer.FromStatus(err).Reason + " " + answer.FromStatus(err).Message}
	}
	for _, row := range res.Rows {
		lines = append(lines, line(row))
	}
	return lines
}

// expect matches a want that ends in * as a prefix.
func (f *fixture) expect(text, want string) {
	f.T.Helper()
	got := strings.Join(f.query(text), "; ")
	if prefix, ok := strings.CutSuffix(want, "*"); got != want && (!ok || !strings.HasPrefix(got, prefix)) {
		f.T.Errorf("%s\n got %s\nwant %s", text, got, want)
	}
}

func payment(id int, after time.Duration, card string, shop any, cents int) string {
	return fmt.Sprintf(`{"id":%d,"at":%d,"card":%q,"shop":%v,"cents":%d,"fee":%g}`,
		id, noon.Add(after).Unix(), card, shop, cents, float64(cents)/7)
}

func TestTrainingSetEqualsLiveValues(t *testing.T) {
	f, random := start(t, payments), rand.New(rand.NewPCG(5, 5))
	var bulk, want []string
	const first, last = 1000, 1150 // the card passes the cap of 1,024 events in between
	for id := range first {
		bulk = append(bulk, payment(id, time.Duration(id)*80*time.Second, "ada", id%50, random.IntN(5000)))
	}
	f.Send("payment", bulk...)
	var names []string
	for id, after := first, first*80*time.Second; id < last; id++ {
		after += time.Duration(random.IntN(3)) * 80 * time.Second
		card, shop := []string{"ada", "ada", "ada", "ada", "bob", ""}[random.IntN(6)], any(random.IntN(3))
		if id%10 == 0 {
			shop = "null"
			f.Send("profile", fmt.Sprintf(`{"at":%d,"card":"ada","home":"h%d"}`, noon.Add(after).Unix(), id))
		}
		event := payment(id, after, card, shop, random.IntN(40)-5)
		preview, err := f.PreviewEvent(t.Context(), &appv1.PreviewEventRequest{App: "pay", Event: "payment", Json: event})
		f.must(preview, err)
		cells := []string{cell(id)}
		for _, v := range preview.Row.Values {
			cells = append(cells, cell(plan.FromProto(v)))
		}
		want, names = append(want, strings.Join(cells, " ")), preview.Features
		f.Send("payment", event)
	}
	columns := "id, " + strings.ReplaceAll(strings.Join(names, ", "), ".", "_")
	got := f.query("SELECT " + columns + " FROM pay_payment_features WHERE id >= 1000")
	for i := range want {
		if len(got) != len(want) || got[i] != want[i] {
			t.Fatalf("%s: %d rows\n got %s\nwant %s", columns, len(got), got[min(i, len(got)-1)], want[i])
		}
	}
	f.expect(`SELECT count(*) > 50, min(id) > 1024 FROM pay_payment_features
		WHERE _approximate LIKE '%"card_amounts"%'`, "1 1")
}

func (f *fixture) sendFew() {
	f.Send("payment", payment(3, time.Hour, "ada", 7, 500), payment(1, 0, "ada", 7, 100), payment(4, 0, "a/b", "null", 7))
	f.Send("payment", payment(2, time.Minute, "ada", 8, 20))
	f.Send("profile", `{"at":"2019-07-01 12:00:30","card":"ada","home":"Oslo","more":[1]}`)
}

func TestEntityTable(t *testing.T) {
	f := start(t, payments)
	f.sendFew()
	f.expect("SELECT key, card, tries_1d, spend, amounts, homes FROM pay_card ORDER BY key",
		`a/b a/b 0 0 1 NULL; ada ada 0 0 3 ["Oslo"]`)
	f.expect(`SELECT * FROM "entity:pay/visit" WHERE _at = '2019-07-01T14:01+02:00' ORDER BY 1`,
		"ada/7 ada 7 100; ada/8 ada 8 20")
	f.expect("SELECT latest FROM pay_shop WHERE key = 7 AND latest > '2019-07-01T12:30Z'", "2019-07-01 13:00:00")
	f.expect("SELECT key FROM pay_card WHERE card > 'ab'", "ada")
	f.expect("SELECT key FROM pay_card WHERE key = 'nobody'", "")

	// The state no longer has the samples of July, so they come from the history.
	f.Send("payment", payment(5, 400*24*time.Hour, "ada", 7, 1))
	want := f.Features("card", "ada", noon.Add(time.Minute))
	f.expect("SELECT tries_10m, spend, fees, idle FROM pay_card WHERE key = 'ada' AND _at = '2019-07-01 12:01'",
		fmt.Sprint("2 120 ", want["fees"], want["idle"]))
	f.expect("SELECT _at, spend FROM pay_card WHERE key = 'ada' AND _at IN ('2019-07-01 12:00', '2019-07-02')",
		"2019-07-01 12:00:00 100; 2019-07-02 00:00:00 620")
	f.expect(`SELECT spend FROM pay_card WHERE key = 'ada' AND _at = '2019-07-01 12:00'
		OR key = 'ada' AND _at = '2019-07-02' ORDER BY 1`, "100; 620")
	f.expect(`SELECT p.id, c.spend FROM pay_payment p, generate_series(1, 2) JOIN pay_card c
		ON c.key = p.card AND c._at = p.at GROUP BY 1, 2`, "1 100; 2 120; 3 620; 4 7; 5 1")
	f.expect("SELECT 1 FROM pay_card WHERE _at < '2020-01-01'", "INVALID_SQL sql: _at of pay_card sets the end*")
	f.expect("SELECT 1 FROM pay_card WHERE _at = lower('2019')", "INVALID_SQL sql: cannot compare _at*")
}

func TestEventTables(t *testing.T) {
	f := start(t, payments)
	f.sendFew()
	f.expect("SELECT id, at, shop, _owner FROM pay_payment WHERE event_time < '2019-07-01 13:00' ORDER BY id",
		"1 2019-07-01 12:00:00 7 card/ada; 2 2019-07-01 12:01:00 8 card/ada; 4 2019-07-01 12:00:00 NULL card/a/b")
	f.expect("SELECT home, _json -> 'more', time > '2020' FROM pay_profile", "Oslo [1] 1")
	for _, column := range []string{"at", "event_time"} {
		f.expect("SELECT id, card_spend, card_home, shop_sales, _json ->> 'cents' FROM pay_payment_features WHERE "+
			column+" BETWEEN '2019-07-01 12:01' AND '2019-07-01 13:00'", "2 100 Oslo 0 20; 3 120 Oslo 1 500")
	}
	f.expect("SELECT count(*) FROM pay_payment p JOIN pay_payment_features f USING (id) WHERE f.share > 0", "2")

	f.must(f.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "shop", Key: "7"}))
	f.Send("payment", payment(5, 2*time.Hour, "ada", 7, 1), payment(6, 3*time.Hour, "ada", 7, 1))
	f.expect("SELECT id, shop_sales FROM pay_payment_features WHERE shop = 7", "5 0; 6 1")
	f.expect("SELECT id, shop, _json ->> 'shop' FROM pay_payment WHERE card = 'ada' ORDER BY id",
		"1 NULL NULL; 2 8 8; 3 NULL NULL; 5 7 7; 6 7 7")
	f.expect("SELECT id, card_spend, shop_sales FROM pay_payment_features WHERE id IN (1, 3)", "1 0 NULL; 3 120 NULL")
}

func TestTablesFollowVersions(t *testing.T) {
	f := start(t, payments)
	f.sendFew()
	before := timestamppb.Now()
	f.Apply(strings.Replace(payments, "      sales:", "      revenue: {sum: payment.cents}\n      sales:", 1))
	f.AwaitBackfill()
	f.Send("payment", payment(5, 2*time.Hour, "ada", 7, 1))
	f.expect("SELECT revenue FROM pay_shop WHERE key = '7'", "601")
	f.expect("SELECT shop_revenue FROM pay_payment_features WHERE shop = 7", "0; 100; 600")

	f.at = before
	f.expect("SELECT shop_revenue FROM pay_payment_features WHERE shop = 7", "0; 100")
	f.expect("SELECT sales FROM pay_shop WHERE key = '7'", "2")
	f.expect("SELECT revenue FROM pay_shop", "HISTORY_EXPIRED a value of pay_shop.revenue is incomplete*")
	f.expect("SELECT revenue, _incomplete FROM pay_shop WHERE key = '7'", `0 ["revenue"]`)
	f.at = timestamppb.New(time.Now().Add(time.Hour))
	f.expect("SELECT id FROM pay_payment_features", "INVALID_TIME*")

	f.at = nil
	f.Apply(payments)
	f.expect("SELECT revenue FROM pay_shop", "INVALID_SQL sql: no such column*")
	f.must(f.DeleteApp(t.Context(), &appv1.DeleteAppRequest{App: "pay"}))
	f.expect("SELECT 1 FROM pay_shop", "INVALID_SQL sql: no such table*")
}

func TestExpiredHistoryIsReported(t *testing.T) {
	f := start(t, payments)
	var old []string
	for id := range 300 {
		old = append(old, payment(id, 0, "ada", 7, 1))
	}
	f.Send("payment", old...)
	conn := f.server.Conn
	f.must(v1.NewRetentionServiceClient(conn).SetPolicy(t.Context(), &v1.SetPolicyRequest{
		Policy: &v1.RetentionPolicy{Kind: app.EntityKind, ExpireBefore: timestamppb.Now()}}))
	testkit.Eventually(t, "the expiry", func() bool {
		res := &v1.CompactStorageResponse{}
		testkit.Eventually(t, "the compaction", func() bool {
			next, err := v1.NewStorageServiceClient(conn).CompactStorage(t.Context(), &v1.CompactStorageRequest{Id: res.Id})
			f.must(next, err)
			res = next
			return res.Done
		})
		return f.query("SELECT count(*) < 300 FROM pay_payment")[0] == "1"
	})
	f.Send("payment", payment(300, time.Minute, "ada", 7, 1))
	f.expect("SELECT * FROM pay_payment_features", "HISTORY_EXPIRED a value of pay_payment_features.card_tries_10m*")
	f.expect("SELECT busy FROM pay_payment_features", "HISTORY_EXPIRED*")
	f.expect("SELECT cents FROM pay_payment_features WHERE id = 300", "1")
	f.expect("SELECT shop_sales FROM pay_payment_features WHERE _incomplete IS NULL", "")
	f.expect("SELECT sales FROM pay_shop", "301")
}

func TestNames(t *testing.T) {
	f := start(t, `
app: a-b
events:
  c: {fields: {key: string, time: int, time_2: int, event_time: bool, _json: string, d_n: double}}
  e: {fields: {key: string}}
entities:
  d: {key: key, features: {n: {count: c}, key: {last: c.time, n: 1}}}
`)
	f.Send("c", `{"key":"k","time":1,"time_2":2,"event_time":true,"_json":"j","d_n":0.5}`)
	f.must(pb.NewTopicServiceClient(f.server.Conn).CreateTopic(t.Context(),
		&pb.CreateTopicRequest{Topic: &pb.Topic{Name: "a_b_e"}}))
	f.Apply("{app: a, events: {b_c: {fields: {x: int}}}, entities: {x: {key: x, features: {n: {count: b_c}}}}}")

	f.expect("SELECT key, time, time_2, event_time, _json, _json_2 ->> 'time' FROM a_b_c", "k 1 2 1 j 1")
	f.expect("SELECT d_n, d_n_2 FROM a_b_c_features", "0.5 0")
	f.expect("SELECT * FROM a_b_d WHERE key = 'k'", "k k 1 [1]")
	f.expect(`SELECT count(x) FROM "app:a/b_c"`, "0")
	f.expect("SELECT count(tombstone) FROM a_b_e", "0")
	f.expect("SELECT * FROM granary_entity_events", "INVALID_SQL sql: no such table*")

	list, err := sqlv1.NewSQLServiceClient(f.server.Conn).ListTables(t.Context(), &sqlv1.ListTablesRequest{})
	f.must(list, err)
	var got []string
	for _, table := range list.Tables {
		if strings.Contains(table.Source, ":a-b/") && !strings.HasSuffix(table.Source, "/e") {
			for _, c := range table.Columns {
				got = append(got, table.Name+"."+c.Name+":"+strings.TrimPrefix(c.Type.String(), "COLUMN_TYPE_"))
			}
		}
	}
	for _, want := range []string{"a_b_c.time_3:TIMESTAMP", "a_b_c.event_time:BOOLEAN", "a_b_c_features.d_n:REAL",
		"a_b_c_features.d_n_2:INTEGER", "a_b_c_features.d_key:JSON", "a_b_d.key:TEXT"} {
		if !slices.Contains(got, want) {
			t.Errorf("%s is not among %v", want, got)
		}
	}
}

func TestFollowEvents(t *testing.T) {
	f := start(t, payments)
	f.sendFew()
	follow := func(query *sqlv1.ContinuousQuery, rows int) (lines []string) {
		stream, err := sqlv1.NewViewServiceClient(f.server.Conn).Follow(t.Context(),
			&sqlv1.FollowRequest{Query: query, Start: &pb.Start{Beginning: true}})
		for f.must(stream, err); len(lines) < rows; {
			res, err := stream.Recv()
			if err != nil {
				return []string{answer.FromStatus(err).Reason}
			}
			for _, row := range res.Rows {
				lines = append(lines, line(row))
			}
		}
		return slices.Sorted(slices.Values(lines))
	}
	for _, c := range []struct {
		query *sqlv1.ContinuousQuery
		want  []string
	}{
		{&sqlv1.ContinuousQuery{Source: "pay_payment", Sql: `SELECT id, amounts, (SELECT count(*) FROM pay_profile)
			FROM pay_payment p JOIN pay_card c ON c.key = p.card`}, []string{"1 3 1", "2 3 1", "3 3 1", "4 1 1"}},
		{&sqlv1.ContinuousQuery{Sql: "SELECT :window_start, count(*) FROM pay_profile", Window: durationpb.New(time.Minute),
			Settle: durationpb.New(0), Idle: durationpb.New(time.Millisecond)}, []string{"2019-07-01 12:00:00 1"}},
		{&sqlv1.ContinuousQuery{Sql: "SELECT id FROM pay_payment_features"}, []string{"INVALID_VIEW"}},
	} {
		if got := follow(c.query, len(c.want)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.query.Sql, got, c.want)
		}
	}

	// A view must find its tables again by what it has stored of them.
	views := sqlv1.NewViewServiceClient(f.server.Conn)
	f.must(views.CreateView(t.Context(), &sqlv1.CreateViewRequest{View: "large", Start: &pb.Start{Beginning: true},
		Query: &sqlv1.ContinuousQuery{Sql: "SELECT id FROM pay_payment WHERE cents > 200"}}))
	testkit.Eventually(t, "the view's row", func() bool {
		return slices.Equal(f.query("SELECT data FROM large"), []string{`{"id":3}`})
	})
}
