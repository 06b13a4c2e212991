package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/query/scan"
	"github.com/granary-dev/granary/internal/testkit"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// It is not parallel, because the count of records is that of the process.
func TestExportCostDoesNotGrowWithHistory(t *testing.T) {
	const lastDay = "SELECT * FROM a_sale_features WHERE event_time >= '2024-03-30'"
	const rows = 90 // no history can take fewer records
	q := sealedSales(t, 10)
	testkit.SucceedsSoon(t, func() error { // the records of the tallies count until they are sealed
		before := scan.RecordsRead()
		got := len(q.rows(lastDay))
		read := scan.RecordsRead() - before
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
}

func TestExportOfARangeLeavesALabelWithTheFirstEvent(t *testing.T) {
	r := newRig(t, 1, locatedApp)
	for _, day := range []int{1, 9} {
		r.store("sale", true, fmt.Sprintf(`{"ref":1,"card":"%d","at":"2024-03-0%[1]dT12:00:00Z"}`, day))
	}
	r.store("fraud_label", true, `{"id":1}`)
	testkit.Eventually(t, "the second sale is unlabelled", func() bool {
		return len(r.querier().rows("SELECT 1 FROM a_sale_features WHERE event_time > '2024-03-09' AND fraud IS NULL")) == 1
	})
}

func TestExportOfARangeHasALabelFromLongBefore(t *testing.T) {
	r := newRig(t, 1, locatedApp)
	_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "fraud_label", WaitAll: true,
		Events: []string{`{"id":1,"at":"2024-03-01T12:00:00Z"}`}})
	r.must(err)
	r.ahead.Add(int64(time.Second))
	r.store("sale", true, `{"ref":1,"card":"c","at":"2024-03-09T12:00:00Z"}`)
	testkit.Eventually(t, "the sale is labelled", func() bool {
		return len(r.querier().rows("SELECT 1 FROM a_sale_features WHERE event_time > '2024-03-09' AND fraud")) == 1
	})
}
