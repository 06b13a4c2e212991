package apps_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const spendingLimit = `
app: a
edition: 2
events: {sale: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}}
labels: {fraud: {of: sale}}
entities:
  card: {key: card, features: {spent: {sum: sale.cents, over: 1h}}}
  shop: {key: shop, features: {largest: {max: sale.cents, over: 1h}, frauds: {count: fraud, over: 1h}}}
derive: {total: card.spent + cents}
decide: {sale: {entity: card, rules: [{name: limit, when: total > 1000, then: decline}]}}
`

func (r *rig) takeBack(event string, ids ...string) {
	r.t.Helper()
	res, err := r.Retractions.RetractEvents(r.t.Context(), &appv1.RetractEventsRequest{App: "a", Event: event, Ids: ids})
	r.must(err)
	if len(res.Retracted) != len(ids) {
		r.t.Fatalf("got %v", res)
	}
}

// sendApart lets a minute pass before each event.
func (r *rig) sendApart(event string, events ...string) {
	r.t.Helper()
	for _, e := range events {
		r.ahead.Add(int64(time.Minute))
		r.sendAs(event, true, e)
	}
}

// backtestActive tests the active version on all sales.
func (r *rig) backtestActive() *appv1.BacktestReport {
	a := r.app()
	draft, err := plan.DraftIn(a.State, a.Active.Spec)
	r.must(err)
	q := backtest.Query{App: draft, Event: draft.Event("sale"), Active: a.Active,
		SpecOf: func(uint32) (*appv1.Spec, error) { return a.Active.Spec, nil }}
	reader := &history.Reader{App: a, Locate: r.Locate, Scanner: r.querier().cluster, Scanned: new(atomic.Uint64)}
	report, err := backtest.Compare(r.t.Context(), q, reader, backtest.Output{})
	r.must(err)
	return report
}

func TestHistoryOmitsARetractedEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, spendingLimit)
		r.sendApart("sale", saleOf(1, "ada", "s", 10), saleOf(2, "ada", "s", 900), saleOf(3, "ada", "t", 200),
			saleOf(4, "bob", "s", 5), saleOf(5, "bob", "t", 5), saleOf(200, "ada", "t", 1))
		r.takeBack("sale", "2")
		r.sendApart("sale", saleOf(2, "ada", "s", 900), saleOf(6, "cy", "s", 7))

		for _, table := range []string{"a_sale", "a_sale_decisions", "a_sale_features"} {
			r.wantRows("SELECT count(*), max(cents) FROM "+table, "(6, 200)")
			r.wantRows("SELECT id FROM "+table+" WHERE id IN ('1', '2')", "('1')")
			r.wantRows("SELECT count(*) FROM "+table+" WHERE card = 'ada'", "(3)")
		}
		const values = "SELECT card_spent, total, shop_largest FROM a_sale_%s WHERE id IN ('3', '4')"
		r.wantRows(fmt.Sprintf(values, "decisions"), "(910, 1110, NULL), (0, 5, 900)")
		for _, since := range []string{"", " AND event_time >= '2023-11-14 22:16:00'"} {
			r.wantRows(fmt.Sprintf(values, "features")+since, "(10, 210, NULL), (0, 5, 10)")
		}

		// The other decisions came before or after the event counted, or have other keys or windows.
		// No rule reads the feature of the shop.
		report := r.backtestActive()
		if report.Tested.Events != 6 || report.Rules[0].Actual.Events != 1 || report.Rules[0].Tested.Events != 0 ||
			!strings.Contains(fmt.Sprint(report.Warnings), "features of 1 of the events were computed again") {
			t.Errorf("got %v", report)
		}

		for id, want := range map[string]bool{"1": false, "2": true} {
			res, err := r.Reads.Explain(t.Context(), &appv1.ExplainDecisionRequest{App: "a", Id: id})
			r.must(err)
			text, err := json.Marshal(appjson.Explanation(id, res))
			r.must(err)
			if res.Decision.GetOutcome() != "approve" || strings.Contains(string(text), `"retracted":true`) != want {
				t.Errorf("got %s", text)
			}
		}
	})
}

func TestHistoryOmitsARetractedLabel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, spendingLimit)
		r.sendApart("sale", saleOf(1, "ada", "s", 1))
		r.sendApart("fraud_label", fmt.Sprintf(`{"id":"1","at":%d}`, salesStart+90))
		r.sendApart("sale", saleOf(2, "bob", "s", 1))
		const rows = "SELECT id, fraud, shop_frauds FROM a_sale_features"
		r.wantRows(rows, "('1', 1, 0), ('2', NULL, 1)")
		r.takeBack("fraud_label", "1")
		r.wantRows(rows, "('1', NULL, 0), ('2', NULL, 0)")
		r.wantRows("SELECT count(*) FROM a_fraud_label", "(0)")
		if tested := r.backtestActive().Tested; tested.Unlabelled != 2 {
			t.Errorf("got %v", tested)
		}
	})
}

func TestRetractionCountsEveryEventOfAnID(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, spendingLimit)
		r.sendApart("sale", saleOf(1, "ada", "s", 1))
		r.sendApart("fraud_label", `{"id":"1","value":true}`, `{"id":"1","value":false}`)
		res, err := r.Retractions.RetractEvents(t.Context(),
			&appv1.RetractEventsRequest{App: "a", Event: "fraud_label", Ids: []string{"1"}})
		if err != nil || res.Events != 2 {
			t.Errorf("got %v, %v", res, err)
		}
	})
}

func TestRangeHasTheLabelOfAnEventThatWasImportedAgain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, spendingLimit)
		load := func(id string, cents int) {
			r.ahead.Add(int64(time.Minute))
			_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", History: true, WaitAll: true,
				ImportId: id, Events: []string{saleOf(1, id, "s", cents)}})
			r.must(err)
		}
		load("wrong", 500)
		r.sendApart("fraud_label", `{"id":"1","at":60}`)
		undo := &appv1.UndoImportRequest{App: "a", ImportId: "wrong"}
		for more := true; more; more = undo.PageToken != "" {
			res, err := r.Retractions.UndoImport(t.Context(), undo)
			r.must(err)
			undo.PageToken = res.NextPageToken
		}
		load("right", 5)
		r.wantRows("SELECT cents, fraud FROM a_sale_features WHERE event_time > '2023-11-14'", "(5, 1)")
		r.wantRows("SELECT cents FROM a_sale_decisions WHERE id = '1'", "(5)")
	})
}

// It is not parallel, because the count of records is that of the process.
func TestRetractionKeepsTheCostOfARange(t *testing.T) {
	const rows = 90
	q := sealedSales(t, 10)
	q.r.takeBack("sale", "2101", "2202")
	for _, table := range []string{"a_sale_features", "a_sale_decisions"} {
		testkit.SucceedsSoon(t, func() error { // other records count until they are sealed
			before := scan.RecordsRead()
			got := len(q.rows("SELECT * FROM " + table + " WHERE event_time >= '2024-03-30'"))
			if read := scan.RecordsRead() - before; got != rows || read > 2*rows {
				return fmt.Errorf("read %d records for %d rows of %s", read, got, table)
			}
			return nil
		})
	}
}
