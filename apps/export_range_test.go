package apps_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// It is not parallel, because the count of records is that of the process.
func TestExportCostDoesNotGrowWithHistory(t *testing.T) {
	const lastDay = "SELECT * FROM a_sale_features WHERE event_time >= '2024-03-30'"
	const rows = 90 // no history can take fewer records
	q := sealedSales(t, 10)
	testkit.SucceedsSoon(t, func() error { // the records of the tallies count until they are sealed
		before := rowsRead()
		got := len(q.rows(lastDay))
		read := rowsRead() - before
		if got != rows {
			t.Fatalf("got %d rows", got)
		}
		if read < rows || read > 2*rows {
			return fmt.Errorf("read %d records for %d rows", read, rows)
		}
		return nil
	})
}

func TestExportOfARangeAfterTheTimeFieldChanged(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const source = `
app: a
events: {sale: {fields: {card: string}}, refund: {fields: {at: time, paid: time}, time: at}}
entities: {card: {key: card, features: {n: {count: sale}}}}
`
		r := newRig(t, 1, source)
		r.store("refund", true, `{"at":"2024-03-01T12:00:00Z","paid":"2024-03-09T12:00:00Z"}`)
		r.apply(strings.Replace(source, "time: at", "time: paid", 1))
		if got := r.querier().rows("SELECT 1 FROM a_refund_features WHERE event_time > '2024-03-09'"); len(got) != 1 {
			t.Errorf("got %v", got)
		}
	})
}

func TestExportOfARangeLeavesALabelWithTheFirstEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, locatedApp)
		for _, day := range []int{1, 9} {
			r.store("sale", true, fmt.Sprintf(`{"ref":1,"card":"%d","at":"2024-03-0%[1]dT12:00:00Z"}`, day))
		}
		r.storeLabel("fraud_label", `{"id":1}`)
		r.wantRows("SELECT fraud FROM a_sale_features WHERE event_time > '2024-03-09'", "(NULL)")
	})
}

func TestExportOfARangeHasALabelFromLongBefore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, locatedApp)
		_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "fraud_label", WaitAll: true,
			Events: []string{`{"id":1,"at":"2024-03-01T12:00:00Z"}`}})
		r.must(err)
		r.ahead.Add(int64(time.Minute))
		r.store("sale", true, `{"ref":1,"card":"c","at":"2024-03-09T12:00:00Z"}`)
		r.wantRows("SELECT fraud FROM a_sale_features WHERE event_time > '2024-03-09'", "(1)")
	})
}

// Sale 200 is decided while only the retracted sale 1 counts, which is outside its window. But the span of that
// retraction merges with an earlier one. The erased sale makes a computed value differ from the served one.
func TestExportOfARangeAgreesAfterOverlappingRetractions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, spendingLimit)
		r.sendApart("sale", saleOf(1, "ada", "s", 1), saleOf(190, "ada", "s", 2), saleOf(191, "bob", "s", 900),
			saleOf(192, "ada", "s", 3))
		r.takeBack("sale", "190")
		r.ahead.Add(int64(10 * time.Minute))
		r.sendApart("sale", saleOf(200, "cy", "s", 4))
		r.takeBack("sale", "1")
		r.erase("card", "bob")

		r.wantRows("SELECT shop_largest FROM a_sale_decisions WHERE id = '200'", "(900)")
		const row = "SELECT shop_largest FROM a_sale_features WHERE id = '200'"
		r.wantRows(row, "(3)")
		r.wantRows(fmt.Sprintf("%s AND event_time >= datetime(%d, 'unixepoch')", row, salesStart+60*200), "(3)")
	})
}

// wantRows takes the rows as in VALUES.
func (r *rig) wantRows(statement, want string) {
	r.t.Helper()
	q := r.querier()
	if got := q.rows(statement); !slices.Equal(got, q.rows("VALUES "+want)) {
		r.t.Errorf("%s\n got %v\nwant %s", statement, got, want)
	}
}

// Nothing waits for the sends of these events, so their cases and tallies lag when the questions are asked.
func TestRangeWaitsForTheTallies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 4, locatedApp)
		a := r.app()
		reader := &history.Reader{App: a, Locate: r.Locate, Scanner: r.querier().cluster}
		for id := range 8 {
			r.sendAs("fraud_label", true, fmt.Sprintf(`{"id":%d}`, id))
			since := r.Now().UnixMicro()
			r.store("sale", false, fmt.Sprintf(`{"ref":%d,"card":"c"}`, id))
			waited, err := reader.LabelMayHaveWaited(t.Context(), a.Active.Labels[0].Id, since)
			if !waited || err != nil {
				t.Fatalf("label %d is not known to have waited: %v", id, err)
			}
		}
		r.store("sale", false, `{"ref":1,"card":"other"}`)
		unique, err := reader.HasUniqueIDs(t.Context(), a.Active.Spec, "sale")
		if unique || err != nil {
			t.Errorf("the repeat is not known: %v", err)
		}
	})
}

func TestTalliesAreNotCurrentWhileACaseIsUnreachable(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		o := newOutage(t, locatedApp)
		id := o.keyOn(o.down, app.CaseKind, "a/sale/")
		o.store("sale", false, fmt.Sprintf(`{"ref":%d,"card":"%d"}`, id, o.live("card")))
		o.begin()
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if o.Locate.TalliesAreCurrent(ctx, "a") {
			t.Error("the tallies were trusted while a shard was unavailable")
		}
		o.end()
		if !o.Locate.TalliesAreCurrent(t.Context(), "a") {
			t.Error("the tallies were not trusted after the outage")
		}
	})
}
