package apps_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const (
	locatedRules = "decide: {sale: {rules: [{name: often, when: card.n > 3, then: decline}]}}\n"
	locatedApp   = `
app: a
events:
  sale: {id: ref, time: at,
    fields: {ref: int, alt: int, at: time, paid: time, card: {type: string, required: false}, shop: int}}
  visit: {id: ref, time: at, owner: pair, fields: {ref: int, at: time, card: string, shop: int}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}}}
  pair: {key: [card, shop], features: {n: {count: visit}}}
labels: {fraud: {of: sale, otherwise: false}}
` + locatedRules
)

// querier runs SQL on the tables that the app had when it was made, and is its own scanner.
type querier struct {
	r       *rig
	cluster *scan.Cluster
	catalog *sql.Catalog
	at      int64
	// plain drops all that a statement has added to a scan.
	plain bool
	// scans counts the reads of more than one grain, and bytes the payloads and values of all.
	scans, bytes int
}

func (r *rig) querier() *querier {
	c := &scan.Cluster{Catalog: r.Grains.Catalog, Router: r.node.Router(), Now: r.Now}
	return &querier{r: r, cluster: c,
		catalog: sql.NewCatalog(r.Grains.Catalog).WithApps(sql.App{App: r.app(), Services: r.Services, Scanner: c})}
}

func (q *querier) Scan(ctx context.Context, r scan.Request) iter.Seq2[[]scan.Row, error] {
	if q.plain {
		r = scan.Request{Source: r.Source, Name: r.Name, Types: r.Types, At: r.At, Details: true}
	}
	if r.Keys != scan.Key(r.Keys.From) {
		q.scans++
	}
	return func(yield func([]scan.Row, error) bool) {
		for rows, err := range q.cluster.Scan(ctx, r) {
			for _, row := range rows {
				q.bytes += len(row.Data) + len(row.Value)
			}
			if !yield(rows, err) {
				return
			}
		}
	}
}

func (q *querier) rows(text string) (rows []string) {
	t := q.r.t
	t.Helper()
	q.scans, q.bytes = 0, 0
	statement, err := sql.Prepare(t.Context(), q.catalog, text, sql.Options{})
	q.r.must(err)
	defer statement.Close()
	q.r.must(statement.Run(t.Context(), sql.Input{Scanner: q, At: q.at}, func(row *sqlv1.Row) error {
		rows = append(rows, row.String())
		return nil
	}))
	slices.Sort(rows)
	return rows
}

// compare checks a statement against a copy of the whole table, which it names as TABLE. It returns the number of rows.
func (q *querier) compare(table, text string) int {
	q.r.t.Helper()
	got := q.rows(strings.ReplaceAll(text, "TABLE", table))
	plain := *q
	plain.plain = true
	want := plain.rows("WITH whole AS MATERIALIZED (SELECT *, _owner, _json FROM " + table + ") " +
		strings.ReplaceAll(text, "TABLE", "whole"))
	if !slices.Equal(got, want) {
		q.r.t.Fatalf("%s on %s\n got %v\nwant %v", text, table, got, want)
	}
	return len(got)
}

func (q *querier) expect(table, where string, rows, scans int) {
	q.r.t.Helper()
	got := q.compare(table, "SELECT _json FROM TABLE WHERE "+where)
	if got != rows || q.scans != scans {
		q.r.t.Errorf("%s WHERE %s: %d rows from %d scans, want %d from %d", table, where, got, q.scans, rows, scans)
	}
}

// store returns while the events' cases may still be on their way.
func (r *rig) store(event string, history bool, events ...string) {
	r.t.Helper()
	_, err := r.Send(r.t.Context(),
		&appv1.SendEventsRequest{App: "a", Event: event, Events: events, History: history, OmitDecisions: true})
	r.must(err)
}

func TestPushdownEqualsPlainScan(t *testing.T) {
	t.Parallel()
	for seed, change := range []struct {
		edition  uint32 // of the first version
		from, to string
	}{
		{2, "> 3", "> 2"}, {2, "sale: {id: ref, time: at,", "sale: {id: alt, time: paid, owner: shop,"},
		{1, "", ""}, {2, locatedRules, ""},
	} {
		runInBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			r, random := newReleasedRig(t, 2, locatedApp, change.edition), rand.New(rand.NewPCG(uint64(seed), 1))
			pick := func(from ...string) string { return from[random.IntN(len(from))] }
			id := func() string { return fmt.Sprint(random.IntN(40)) }
			date := func() string { return fmt.Sprintf("2024-03-0%d%s", 1+random.IntN(4), pick("", " 12:00:00")) }
			fill := func() {
				for i, event := range []string{"sale", "sale", "visit"} {
					events := make([]string, 12)
					for n := range events {
						events[n] = fmt.Sprintf(`{"ref":%s,"alt":%s,"at":%s,"paid":%q,"card":%s,"shop":%s}`, id(), id(),
							pick(`"`+date()+`"`, `"`+date()+`"`, "null"), date(),
							pick(`"ada"`, `" ada"`, `"bob"`, `"a/b"`, "7.0", `"07"`, `""`, "null"), pick("1", `"02"`, "null"))
					}
					r.store(event, i == 0, events...)
				}
				r.storeLabel("fraud_label", `{"id":`+id()+`}`)
			}
			fill()
			outdated, past := r.querier(), r.Now().UnixMicro()
			_, err := r.Erase.DeleteGrain(t.Context(), "a/card/bob")
			r.must(err)
			r.settles = true
			r.apply(strings.Replace(locatedApp, change.from, change.to, 1))
			r.fill(nil)
			fill()

			condition := func(table string) string {
				key, at := "ref", pick("at", "event_time", "time")
				if table != "a_visit" {
					key, at = pick(key, key, "alt"), pick(at, at, "paid")
				}
				if table == "a_sale_decisions" {
					key = pick(key, "id")
				}
				card := func() string { return pick("'ada'", "'ada'", "'bob'", "'a/b'", "7", "CAST(7 AS INT)", "''") }
				return pick(key+" = "+pick(id(), "'"+id()+"'", id()+".0"), key+" IN ("+id()+", "+id()+")",
					"card = "+card(), "card IN ("+card()+", "+card()+")", "shop = 2", "shop = 1 AND card = "+card(),
					"_owner IN ('card/ada', 'shop/1', "+pick("'pair/a%2Fb/1'", "''", "char(0)")+")",
					at+pick(" < '", " >= '", " = '")+date()+"'", "date("+at+") = '"+date()+"'")
			}
			queriers := []*querier{r.querier(), r.querier(), r.querier(), outdated}
			queriers[0].at = past
			for i := range 40 {
				table, columns := pick("a_sale", "a_sale_decisions", "a_sale", "a_sale_decisions", "a_visit"), "event_time"
				if table == "a_sale_decisions" {
					columns = pick("outcome", "rule, matched", "stopped, holdout_weight", "card_n", "version, degraded")
				}
				where := condition(table) + pick("", "", " AND "+condition(table), " OR "+condition(table))
				text := "SELECT " + pick(columns, "_json", "ref") + " FROM TABLE WHERE " + where
				join := "SELECT b._json FROM (SELECT * FROM TABLE WHERE " + where + ") LEFT JOIN TABLE b USING (" +
					pick("ref", "card") + ")"
				queriers[i%len(queriers)].compare(table, pick(text, text, text, join))
			}
		})
	}
}

func TestLookupOfRepeatedID(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, locatedApp)
		q := r.querier()
		r.store("sale", false, `{"ref":1,"card":"ada"}`, `{"ref":2,"card":"ada"}`, `{"ref":3,"card":"cy"}`)
		q.expect("a_sale_decisions", "id IN (1, 2)", 2, 0)
		q.expect("a_sale", "ref IN (1, 2)", 2, 0)
		q.expect("a_sale", "ref IN (1, 404)", 1, 1)
		r.delete("card", "cy")
		q.expect("a_sale", "ref = 1", 1, 0)

		r.store("sale", false, `{"ref":1,"card":"bob"}`)
		q.expect("a_sale_decisions", "id = 1", 2, 1)
		r.delete("card", "ada") // and with it the case, which knew of the repeat
		q.expect("a_sale_decisions", "id = 1", 1, 1)
		r.store("sale", false, `{"ref":1,"card":"dee"}`)
		q.expect("a_sale_decisions", "id = 1", 2, 1)
	})
}

func TestLookupScansIfCasesMayBeGone(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*rig){
		"ttl": func(r *rig) { r.apply(strings.Replace(locatedApp, "key: card,", "key: card, ttl: 90d,", 1)) },
		"interrupted deletion": func(r *rig) {
			r.must(r.Grains.Ask(r.t.Context(), app.DeletionsKind+"/a", &pb.Deletion{Hash: app.KeyHash("a/card/ada")}, nil))
		},
		"removed policy": func(r *rig) {
			for _, ttl := range []*durationpb.Duration{durationpb.New(1000 * time.Hour), nil} {
				policy := &retention.Policy{Kind: app.CaseKind, IdleTtl: ttl}
				r.must(r.Grains.Ask(r.t.Context(), retention.Grain, policy, &retention.Policy{}))
			}
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newRig(t, 1, locatedApp)
			q := r.querier()
			r.store("sale", false, `{"ref":1,"card":"ada"}`)
			q.expect("a_sale", "ref = 1", 1, 0)
			lose(r)
			closed := &pb.Close{Owner: app.KeyHash("a/card/ada"), Through: r.Now().UnixMicro()}
			r.must(r.Grains.Ask(t.Context(), app.CaseGrain("a/sale/1"), closed, nil))
			r.store("sale", false, `{"ref":1,"card":"bob"}`)
			q.expect("a_sale", "ref = 1", 2, 1)
			q.expect("a_sale", "ref = 1 AND card = 'ada'", 1, 0)
		})
	}
}

// Any shard may have another event with the id, which has not reached the case yet.
func TestLookupWaitsForAllShards(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		o := newOutage(t, locatedApp)
		a, id := o.app(), o.id()
		o.store("sale", false, fmt.Sprintf(`{"ref":%d,"card":"%d"}`, id, o.live("card")))
		finds := func(timeout time.Duration) bool {
			l, err := o.Locate.NewLocator(t.Context(), a, a.Event("sale"))
			o.must(err)
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			open, _ := l.Find(ctx, fmt.Sprint(id))
			return open != nil
		}
		if !finds(time.Minute) {
			t.Error("an acknowledged event was not found")
		}
		o.begin()
		if finds(300 * time.Millisecond) {
			t.Error("the case was trusted while a shard was unavailable")
		}
	})
}

func TestInvariantsOfVersions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to string
		want     locate.Invariants
	}{
		{"> 3", "> 2", locate.Invariants{Time: true, ID: true, Owner: true, Cases: true}},
		{"at: time", "at: {type: time, from: sent}", locate.Invariants{ID: true, Owner: true, Cases: true}},
		{"ref: int", "ref: string", locate.Invariants{Time: true, Owner: true, Cases: true}},
		{"id: ref", "id: ref, owner: shop", locate.Invariants{Time: true, ID: true, Cases: true}},
		{locatedRules, "", locate.Invariants{Time: true, ID: true, Owner: true}},
	} {
		runInBubble(t, c.to, func(t *testing.T) {
			r := newRig(t, 1, locatedApp)
			first := r.app()
			for _, source := range []string{strings.Replace(locatedApp, c.from, c.to, 1), locatedApp} {
				r.apply(source)
				l, err := r.Locate.NewLocator(t.Context(), first, first.Event("sale"))
				r.must(err)
				if l.Invariants != c.want {
					t.Errorf("got %+v, want %+v", l.Invariants, c.want)
				}
			}
		})
	}
}

// Only edition 2 trims a key.
func TestOwnerIsNoInvariantAcrossEditions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newReleasedRig(t, 1, locatedApp, 1)
		first := r.app()
		for _, edition := range []uint32{2, 1} {
			r.applyReleased(locatedApp, edition)
			l, err := r.Locate.NewLocator(t.Context(), first, first.Event("sale"))
			r.must(err)
			if l.Invariants != (locate.Invariants{Time: true, ID: true, Cases: true}) {
				t.Errorf("edition %d: got %+v", edition, l.Invariants)
			}
		}
	})
}

func TestLookupFindsDecisionOfRecheck(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.ReplaceAll(cardsOnly, "sale", "other"))
		r.store("other", false, sale(1, 1)) // the shard now has a copy of the first version
		r.apply(locatedApp)
		r.store("sale", false, `{"ref":1,"card":"ada","at":"2024-03-01"}`)
		r.ahead.Add(int64(time.Minute))
		q := r.querier()
		testkit.Eventually(t, "the decision", func() bool { return len(q.rows("SELECT 1 FROM a_sale_decisions")) == 1 })
		q.expect("a_sale_decisions", "id = 1", 1, 0)
		q.expect("a_sale_decisions", "at = '2024-03-01' AND event_time < '2024-03-02'", 1, 1)
	})
}

func TestLookupOfShownItems(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, `
app: a
edition: 2
events: {home: {id: id, time: at, fields: {id: string, at: time, visitor: string}}, click: {fields: {item: string}}}
entities:
  visitor: {key: visitor, features: {n: {count: home}}}
  item: {key: item, features: {n: {count: click}}}
rank: {home: {each: item, from: request, score: {popular: item.n}}}
`)
		for i, visitor := range []string{"ada", "ada", "bob"} {
			_, err := r.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "a", Event: "home",
				Json: fmt.Sprintf(`{"id":"%d","at":"2024-03-0%[1]d","visitor":%q,"items":["x","y"]}`, i+1, visitor)})
			r.must(err)
		}
		r.store("home", false, `{"id":"1","visitor":"cy"}`) // without a list, it has no case
		q := r.querier()
		q.expect("a_home", "id = '1'", 2, 1)
		q.expect("a_home", "list_id = '1'", 1, 0)
		q.expect("a_home_shown", "shown_list IN ('1', '3')", 4, 0)
		q.expect("a_home_shown", "visitor = 'ada' AND item = 'x'", 2, 0)
		q.expect("a_home_shown", "at >= '2024-03-03'", 2, 1)
	})
}

// sealedSales stores some days of sales up to 2024-03-30, the last in its own blocks. One card has a third of them.
func sealedSales(t *testing.T, days int) *querier {
	r := &rig{t: t}
	o := node.Options{Catalog: testapp.Catalog(), Shards: 1, Now: r.Now}
	o.Archive.SealBytes, o.Archive.SealAge, o.Archive.MergeSpan = 8<<10, time.Millisecond, time.Microsecond
	r.node = testnode.Start(t, o)
	r.Services = apps.New(o.Catalog, r.node.Router(), r)
	r.apply(locatedApp)
	q := r.querier()
	for day := 31 - days; day <= 30; day++ {
		events := make([]string, 90)
		for i := range events {
			card := []string{"busy", fmt.Sprint("a", day), fmt.Sprint("b", day)}[i%3]
			events[i] = fmt.Sprintf(`{"ref":%d,"at":"2024-03-%02d 12:00:00","card":%q}`, day*100+i, day, card)
		}
		r.sendHistory("sale", events...)
		if day >= 29 {
			q.awaitSealed()
		}
	}
	return q
}

func (q *querier) awaitSealed() {
	r, t := q.r, q.r.t
	var last uint64
	for rows, err := range q.cluster.Scan(t.Context(), q.catalog.Table("a_sale").Scan) {
		r.must(err)
		for _, row := range rows {
			last = max(last, row.Position.Index)
		}
	}
	testkit.Eventually(t, "the sales leave the log", func() bool {
		start, err := r.node.Store().Truncated(1)
		r.must(err)
		return start.Index >= last
	})
}

// rowsRead counts the records that scans have decoded, from the journal or from its columnar copies.
func rowsRead() uint64 { return scan.RecordsRead() + scan.ColumnRowsRead() }

// It is not parallel, because the count of records is that of the process.
func TestQueryCostDoesNotGrowWithHistory(t *testing.T) {
	short, long := sealedSales(t, 2), sealedSales(t, 20)
	for _, table := range []string{"a_sale", "a_sale_decisions"} {
		for where, want := range map[string]int{
			"event_time >= '2024-03-30'": 90, "at > datetime('2024-03-31', '-1 day')": 90, "date(at) = '2024-03-30'": 90,
			"ref = 3000": 1, "ref IN (2901, 3001)": 2, "card = 'a30'": 30, "_owner = 'card/a30'": 30,
		} {
			var read [2]uint64
			for i, q := range []*querier{short, long} {
				before := rowsRead()
				got := len(q.rows("SELECT 1 FROM " + table + " WHERE " + where))
				read[i] = rowsRead() - before
				if got != want {
					t.Errorf("%s WHERE %s: %d rows, want %d", table, where, got, want)
				}
			}
			t.Logf("%s WHERE %s read %v records", table, where, read)
			if read[0] == 0 || read[1] > 2*read[0] {
				t.Errorf("%s WHERE %s reads more than twice as much of ten times the history", table, where)
			}
		}
	}
	const outcomes = "SELECT date(event_time), outcome, count(*) FROM a_sale_decisions GROUP BY 1, 2"
	short.rows(outcomes)
	projected := short.bytes
	short.plain = true
	short.rows(outcomes)
	t.Logf("a count of outcomes got %d of %d bytes", projected, short.bytes)
	if projected > 40*2*90 {
		t.Error("a count of outcomes gets more than 40 bytes for each decision")
	}
}
