package sql_test

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

var (
	groupSeed       = flag.Uint64("group-seed", testkit.Seed(), "seed of TestGroupsEqualRows")
	groupStatements = flag.Int("group-statements", 40, "statements for each of its steps")
)

const groupedApp = `
app: pay
events:
  payment:
    id: id
    time: at
    fields: {id: int, at: time, paid: time, card: string, shop: string, web: bool,
      cents: {type: int, required: false}, fee: {type: double, required: false},
      code: string, zip: {type: string, from: [zip, to.zip]}, item: {type: int, from: items.0}}
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: 1d}
      fees: {sum: payment.fee, over: 1d}
      previous: {last: payment.shop}
      latest: {max: payment.at}
derive: {busy: card.tries > 3}
labels: {fraud: {of: payment, otherwise: false, after: 2d}}
models: {score: {file: m.txt}}
decide:
  payment:
    rules:
      - {name: large, when: cents > 200, then: decline}
      - {name: model, when: score > 0.5 && fee > 1.0, then: decline}
`

const groupedShards = 2

// groupFixture runs statements as a gateway does, and is their scanner.
type groupFixture struct {
	*fixture
	cluster  *scan.Cluster
	services *apps.Services
	// received counts the rows of the last statement's scans, and groups those that stood for several.
	received, groups int
	scanned          atomic.Uint64
	// beforeScan may be nil.
	beforeScan func(*scan.Request)
}

func startGrouped(t *testing.T) *groupFixture {
	t.Parallel()
	return startGroupedAlone(t)
}

func startGroupedAlone(t *testing.T) *groupFixture { return startGroupedOn(t, nil) }

// startGroupedOn takes a shared archive, or nil.
func startGroupedOn(t *testing.T, shared archive.Store) *groupFixture {
	kinds := testapp.Catalog()
	o := node.Options{Catalog: kinds, Shards: groupedShards}
	o.Archive.Shared = shared
	server := testnode.Serve(t, node.ProcessOptions{Options: o})
	router := server.Node().Router()
	f := &groupFixture{fixture: &fixture{Client: testapp.New(t, server.Conn), server: server},
		cluster:  &scan.Cluster{Catalog: kinds, Router: router, Now: time.Now},
		services: apps.New(kinds, router, shardcall.SystemClock{})}
	f.App = "pay"
	f.applyWithModel(groupedApp)
	return f
}

func (f *groupFixture) applyWithModel(source string) {
	f.must(f.ApplyApp(f.T.Context(), &appv1.ApplyAppRequest{Source: source, Confirm: true,
		Files: []*appv1.ModelFile{{Path: "m.txt", Data: []byte(postcodeModel)}}}))
	f.AwaitBackfill()
}

func (f *groupFixture) retractPayments(ids ...string) {
	request := &appv1.RetractEventsRequest{App: "pay", Event: "payment", Ids: ids}
	f.must(f.services.Retractions.RetractEvents(f.T.Context(), request))
}

func (f *groupFixture) Scan(ctx context.Context, r scan.Request) iter.Seq2[[]scan.Row, error] {
	if f.beforeScan != nil {
		f.beforeScan(&r)
	}
	return func(yield func([]scan.Row, error) bool) {
		for rows, err := range f.cluster.Scan(ctx, r) {
			f.received += len(rows)
			for _, row := range rows {
				if row.Count() > 1 {
					f.groups++
				}
			}
			if !yield(rows, err) {
				return
			}
		}
	}
}

func (f *groupFixture) prepare(text string) *sql.Statement {
	f.T.Helper()
	a, err := f.services.Registry.LoadFresh(f.T.Context(), "pay")
	f.must(a, err)
	catalog := sql.NewCatalog(f.cluster.Catalog).WithApps(sql.App{App: a, Services: f.services, Scanner: f.cluster})
	statement, err := sql.Prepare(f.T.Context(), catalog, text, sql.Options{})
	if err != nil {
		f.T.Fatalf("%s: %v", text, err)
	}
	return statement
}

func textParameter(name, text string) *sqlv1.Parameter {
	return &sqlv1.Parameter{Name: name, Value: &sqlv1.Value{Kind: &sqlv1.Value_Text{Text: text}}}
}

var groupParameters = []*sqlv1.Parameter{
	textParameter("s", "a"), textParameter("t", "2024-03-31T03:00+02:00"), textParameter("zone", "Asia/Tokyo"),
	{Name: "n", Value: &sqlv1.Value{Kind: &sqlv1.Value_Integer{Integer: 100}}},
	textParameter("", "s1"), textParameter("", "s2"),
}

func (f *groupFixture) run(s *sql.Statement, overlays map[*sql.Table]scan.Scanner) (rows []*sqlv1.Row, err error) {
	f.received, f.groups = 0, 0
	f.scanned.Store(0)
	in := sql.Input{Scanner: f, Overlays: overlays, Parameters: groupParameters, Scanned: &f.scanned}
	if f.at != nil {
		in.At = f.at.AsTime().UnixMicro()
	}
	err = s.Run(f.T.Context(), in, func(row *sqlv1.Row) error {
		rows = append(rows, row)
		return nil
	})
	return rows, err
}

func equalButForRounding(a, b *sqlv1.Row) bool {
	return slices.EqualFunc(a.Values, b.Values, func(a, b *sqlv1.Value) bool {
		return proto.Equal(a, b) || math.Abs(a.GetReal()-b.GetReal()) < 1e-12*math.Abs(a.GetReal())
	})
}

// compare runs a statement as it was written, which any overlay enforces, and then with the leaders' help.
func (f *groupFixture) compare(text string) {
	f.T.Helper()
	s := f.prepare(text)
	defer s.Close()
	want, wantErr := f.run(s, map[*sql.Table]scan.Scanner{nil: nil})
	if f.groups > 0 {
		f.T.Fatal("the reference was grouped")
	}
	got, err := f.run(s, nil)
	if err != nil || wantErr != nil || !slices.EqualFunc(got, want, equalButForRounding) {
		f.T.Fatalf("%s\n got %v, %v\nwant %v, %v", text, got, err, want, wantErr)
	}
}

func TestGroupsEqualRows(t *testing.T) {
	f, random, sent := startGrouped(t), rand.New(rand.NewPCG(*groupSeed, 104)), 0
	send := func(history bool, extra string) {
		request := &appv1.SendEventsRequest{App: "pay", Event: "payment", History: history, WaitAll: true}
		for i := range uint32(80) {
			sent++
			request.Events = append(request.Events, groupedEvent(random, sent, extra))
			if history && i%2 == 0 {
				at := timestamppb.New(time.Date(2024, 4, 2, 23, 0, int(i), 0, time.UTC))
				request.FalseLabels = append(request.FalseLabels, &appv1.FalseLabel{Index: i, Name: "fraud", Time: at})
			}
		}
		f.must(f.SendEvents(t.Context(), request))
		for range 4 {
			f.Send("fraud_label", fmt.Sprintf(`{"id":%d,"value":%t}`, 1+random.IntN(sent), random.IntN(4) > 0))
		}
	}
	check := func(step string) {
		t.Logf("%s, with -group-seed %d", step, *groupSeed)
		grouped := 0
		for i := range *groupStatements {
			f.compare(groupedStatements(i%3 > 0).expand(random, "<statement>"))
			grouped += min(f.groups, 1)
			if i%2 == 0 {
				f.compare(groupedStatements(i%3 > 0).expand(random, "<rows>"))
			}
		}
		if f.beforeScan == nil && grouped < *groupStatements/2 {
			t.Errorf("only %d statements were grouped", grouped)
		}
	}
	send(true, "")
	send(false, "")
	check("unsealed")
	past := timestamppb.Now()
	send(false, "")
	testapp.Compact(t, f.server.Conn)
	check("sealed")

	f.must(f.server.Node().Split(t.Context(), 1))
	send(false, `,"other":1,"other":"2"`)
	f.Send("fraud_label", `{"id":90}`)
	f.Send("payment", `{"id":90,"card":"repeats an id","at":"2024-03-24"}`)
	f.retractPayments("1", "2", "81", "170", "250")
	f.must(f.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: "c2"}))
	check("split, retracted and erased")

	testapp.Compact(t, f.server.Conn)
	f.applyWithModel(strings.NewReplacer("code: string", "code: int", "cents: {type: int", "cents: {type: double",
		"from: items.0", "from: [other, code]").Replace(groupedApp))
	check("edited")
	f.at = past
	check("in the past")
	f.at, f.beforeScan = nil, func(r *scan.Request) { r.Grouping, r.Sieve = nil, nil }
	check("on leaders that do not group")
}

// sendShops sends a payment for each of 300 minutes, to three shops.
func (f *groupFixture) sendShops() {
	var events []string
	for i := range 300 {
		events = append(events, fmt.Sprintf(`{"id":%d,"at":%d,"card":"c%d","shop":"s%d","cents":%d}`,
			i, noon.Unix()+60*int64(i), i%50, i%3, i))
	}
	f.Send("payment", events...)
}

func TestGatewayReceivesGroups(t *testing.T) {
	f := startGrouped(t)
	f.sendShops()
	f.Send("fraud_label", `{"id":7,"at":"2019-07-03 14:00"}`)
	check := func() {
		for text, groups := range map[string]int{
			"SELECT shop, sum(cents) AS cents FROM pay_payment GROUP BY shop ORDER BY cents":      3,
			"SELECT outcome, date(event_time), count(*) FROM pay_payment_decisions GROUP BY 1, 2": 2,
			"SELECT avg(cents / 100.0) FILTER (WHERE cents > 9.5), max(at) FROM pay_payment":      2,
			"SELECT sum(CASE WHEN shop = ? THEN cents WHEN shop = ? THEN 1 END) FROM pay_payment": 3,
			"SELECT count(id), avg(score), max(card_tries) FROM pay_payment_decisions":            1,
			`SELECT shop, date_trunc('week', event_time), avg(_fraud) FILTER (WHERE _fraud_mature)
				FROM pay_payment_decisions WHERE event_time < datetime('now') GROUP BY 1, 2`: 10,
		} {
			f.compare(text)
			if f.received > groups*groupedShards || f.scanned.Load() < 300 {
				t.Errorf("%s: %d rows stand for %d", text, f.received, f.scanned.Load())
			}
		}
	}
	check()
	testapp.Compact(t, f.server.Conn)
	check()

	for text, want := range map[string]string{
		"SELECT count(*) FROM pay_payment WHERE at > '2019-01-01'":    "at > ?; grouped on the shards",
		"SELECT median(cents) FROM pay_payment":                       "row by row (the function median)",
		"SELECT count(*) FROM pay_payment WHERE random() > 0":         "row by row (the function random)",
		"SELECT count(*) FROM pay_payment GROUP BY at":                "row by row (each value of at)",
		"SELECT count(*) FROM pay_payment, pay_card":                  "row by row (a join)",
		"SELECT count(*) FROM pay_payment WHERE id = 1 OR card = 'x'": "row by row (OR between lookups)",
		"SELECT max(_fraud_time) FROM pay_payment_decisions":          "row by row (the column _fraud_time)",
		"SELECT sum(cents) OVER () FROM pay_payment":                  "row by row (no aggregate)",
	} {
		if got := strings.Join(f.query("EXPLAIN QUERY PLAN "+text), "\n"); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	f.expect("SELECT shop, max(cents) FROM pay_payment", "s2 299")
	f.expect("WITH pay_payment AS (SELECT 5 AS cents) SELECT sum(cents) FROM pay_payment", "5")
	f.expect("SELECT (SELECT count(*) FROM pay_payment WHERE cents < value) FROM generate_series(1, 3)", "1; 2; 3")

	// The first payment stands for its group, which must not vanish with it.
	f.retractPayments("299")
	f.beforeScan = func(*scan.Request) { f.retractPayments("0") }
	s := f.prepare("SELECT count(*) >= 298 FROM pay_payment")
	defer s.Close()
	rows, err := f.run(s, nil)
	if err != nil || line(rows[0]) != "1" {
		t.Errorf("a retraction during the scan: %v, %v", rows, err)
	}
}
