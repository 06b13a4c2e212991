package apps_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit"
)

func TestDecisionOfRecheckIsReadOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.send(sale(1, 1)) // the shard now has a copy of the first version, which lacks refunds
		r.apply(`
app: a
events: {sale: {fields: {card: string, shop: string}}, refund: {fields: {card: string, at: time}, time: at}}
entities:
  card: {key: card, features: {n: {count: sale}}}
decide: {refund: {otherwise: pay}}
`)
		_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "refund", OmitDecisions: true,
			Events: []string{`{"card":"1","at":60}`, `{"card":"1","at":120}`}})
		r.must(err)
		r.ahead.Add(int64(time.Minute))

		scanner := &scan.Cluster{Catalog: r.Grains.Catalog, Router: r.node.Router(), Now: r.Now}
		catalog := sql.NewCatalog(r.Grains.Catalog).WithApps(sql.App{App: r.app(), Services: r.Services, Scanner: scanner})
		statement, err := sql.Prepare(t.Context(), catalog,
			"SELECT concat_ws(' ', event_time, outcome, card, _json) FROM a_refund_decisions ORDER BY 1", sql.Options{})
		r.must(err)
		defer statement.Close()
		testkit.SucceedsSoon(t, func() error {
			var got []string
			r.must(statement.Run(t.Context(), sql.Input{Scanner: scanner}, func(row *sqlv1.Row) error {
				got = append(got, row.Values[0].GetText())
				return nil
			}))
			want := `[1970-01-01 00:01:00 pay 1 {"card":"1","at":60} 1970-01-01 00:02:00 pay 1 {"card":"1","at":120}]`
			if fmt.Sprint(got) != want {
				return fmt.Errorf("got %v, want %s", got, want)
			}
			return nil
		})

		reader := &history.Reader{App: r.app(), Locate: r.Locate, Scanner: scanner, Scanned: new(atomic.Uint64)}
		got := map[string]int{}
		for e, err := range reader.Events(t.Context()) {
			r.must(err)
			got[e.Type+" "+e.Judgment.GetDecision().GetOutcome()]++
		}
		if t.Logf("read %d records", reader.Scanned.Load()); fmt.Sprint(got) != "map[refund pay:2 sale :1]" {
			t.Errorf("the history has %v", got)
		}
	})
}
