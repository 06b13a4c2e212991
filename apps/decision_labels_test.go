package apps_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const labelledSales = `
app: a
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, paid: time, card: string, cents: int}}
  charge: {fields: {sale: string, ref: string}}
labels:
  fraud: {of: sale, otherwise: false, after: 2d, unless: failed}
  failed: {of: sale}
entities:
  card: {key: card, features: {n: {count: sale}}}
decide: {sale: {rules: [{name: large, when: cents > 900, then: decline}]}}
`

func saleDay(day int) int64 { return int64(salesStart + day*86400) }

func saleOn(day, id int, card any, cents int) string {
	return fmt.Sprintf(`{"id":"%d","at":%d,"paid":%d,"card":"%v","cents":%d}`, id, saleDay(day), saleDay(9-day), card,
		cents)
}

// sampleNothing lets imported rows hold their false labels.
func (r *rig) sampleNothing() {
	client := testapp.Client{T: r.t, App: "a"}
	client.SampleNothing(r.node.Router())
}

// importGenuine sends a sale whose own record holds a false label.
func (r *rig) importGenuine(sale string, labelDay int) (held int) {
	res, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", History: true, WaitAll: true,
		Events:      []string{sale},
		FalseLabels: []*appv1.FalseLabel{{Name: "fraud", Time: &timestamppb.Timestamp{Seconds: saleDay(labelDay)}}}})
	r.must(err)
	return len(res.StoredLabels)
}

// wantTrainingLabels compares the labels of the decisions that meet a condition with the whole training set's.
func (q *querier) wantTrainingLabels(where string) {
	q.r.t.Helper()
	got := q.rows("SELECT id, card, _fraud, _fraud_time, _fraud_mature, _failed FROM a_sale_decisions WHERE " + where)
	want := q.rows("SELECT id, card, fraud, _fraud_time, fraud_mature, failed FROM a_sale_features " +
		"WHERE id || _owner IN (SELECT id || _owner FROM a_sale_decisions WHERE " + where + ")")
	if !slices.Equal(got, want) || len(got) == 0 {
		q.r.t.Errorf("%s at %d:\n%s\nwant\n%s", where, q.at, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// sellAndLabel sends sales with some ids, and labels before and after them. Each call uses other cards.
func (r *rig) sellAndLabel(pick func(int) int, cards string, ids int) {
	for id := range ids {
		sale := saleOn(pick(10), id, fmt.Sprint(cards, id%3), 800+pick(130))
		if pick(3) == 0 {
			r.importGenuine(sale, pick(9))
		} else {
			r.sendApart("sale", sale)
		}
		r.sendApart("charge", fmt.Sprintf(`{"sale":"%d","ref":"%d"}`, pick(ids), ids/2+pick(ids)))
		more := []string{"", fmt.Sprint(`,"at":`, saleDay(pick(9))), fmt.Sprint(`,"imported":true,"at":`, saleDay(pick(9)))}
		r.storeLabel([]string{"fraud_label", "fraud_label", "failed_label"}[pick(3)],
			fmt.Sprintf(`{"id":"%d","value":%t%s}`, pick(ids*3/2), pick(3) > 0, more[pick(3)]))
	}
}

func TestDecisionsHaveTheLabelsOfTheTrainingSet(t *testing.T) {
	withAlias := strings.Replace(labelledSales, "ref: string}", "ref: string}, alias: {of: sale, id: sale, as: [ref]}", 1)
	for seed, source := range []string{labelledSales, withAlias} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r, pick := newRig(t, 2, source), rand.New(rand.NewPCG(uint64(seed), 1)).IntN
				r.sampleNothing()
				r.sellAndLabel(pick, "a", 30)
				past := r.Now().UnixMicro()
				for _, change := range []func(){
					func() {},
					func() { r.takeBack("sale", "4", "5") },
					func() { r.sellAndLabel(pick, "b", 15) },
					func() { r.erase("card", "a0") },
					func() { r.apply(strings.Replace(source, "after: 2d", "after: 5d", 1)) },
					func() { r.change(strings.Replace(source, "time: at", "time: paid", 1)) },
				} {
					r.ahead.Add(int64(time.Minute))
					change()
					q := r.querier()
					q.wantTrainingLabels("event_time BETWEEN '2023-11-19' AND '2023-11-22'")
					q.wantTrainingLabels("card IN ('a1', 'b2')")
					q.wantTrainingLabels("true")
					q.at = past
					q.wantTrainingLabels("true")
				}
			})
		})
	}
}

func TestDecisionsMatureByTheLatestRemainingEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const labels = "SELECT id, _fraud, _fraud_mature FROM a_sale_decisions WHERE card = 'ada'"
		r := newRig(t, 2, labelledSales)
		r.sendApart("sale", saleOn(0, 1, "ada", 1), saleOn(0, 2, "ada", 999), saleOn(1, 3, "ada", 1))
		r.wantRows(labels, "('1', NULL, 0), ('2', NULL, 0), ('3', NULL, 0)")
		r.sendHistory("sale", saleOn(2, 4, "bob", 1), saleOn(9, 5, "bob", 1))
		r.wantRows(labels, "('1', 0, 1), ('2', NULL, 1), ('3', 0, 1)")
		r.takeBack("sale", "5")
		r.wantRows(labels, "('1', 0, 1), ('2', NULL, 1), ('3', NULL, 0)")
		r.sendApart("fraud_label", fmt.Sprintf(`{"id":"2","at":%d}`, saleDay(3)))
		r.sendApart("failed_label", `{"id":"1"}`)
		r.wantRows(labels, "('1', NULL, 1), ('2', 1, 1), ('3', 0, 1)")
		r.takeBack("fraud_label", "2")
		r.wantRows(labels, "('1', NULL, 1), ('2', NULL, 1), ('3', NULL, 0)")
	})
}

// So many live events follow the first one that the latest is searched from the present backwards.
func TestDecisionsMatureByTheLatestOfManyLiveEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelledSales)
		for batch := range 5 {
			var sales []string
			for i := range 250 {
				sales = append(sales, fmt.Sprintf(`{"id":"%d-%d","card":"%[2]d","cents":1}`, batch, i))
			}
			r.store("sale", false, sales...)
			r.ahead.Add(int64(25 * time.Hour))
		}
		r.wantRows("SELECT sum(_fraud_mature) FROM a_sale_decisions", "(750)")
	})
}

func TestDecisionHasTheLabelThatItsRowHolds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const label = "SELECT _fraud FROM a_sale_decisions"
		r := newRig(t, 1, labelledSales)
		r.sampleNothing()
		if r.importGenuine(saleOn(0, 1, "ada", 1), 1) != 1 {
			t.Fatal("the row does not hold its label")
		}
		r.wantRows(label, "(0)")
		r.takeBack("fraud_label", "1")
		r.wantRows(label, "(NULL)")
	})
}

func TestDecisionOfARecheckHasItsLabel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.ReplaceAll(cardsOnly, "sale", "other"))
		for day, card := range []string{"ada", "bob"} { // undecided, because the app lacks their type
			e, err := r.Grains.Event(app.EntityGrain("a/card/"+card), &pb.Event{Type: "sale", Json: saleOn(day, 1, card, 1)})
			r.must(err)
			_, err = r.Grains.StartCommit(t.Context(), []actors.Event{e}, shardcall.CommitOptions{}).Wait(t.Context())
			r.must(err)
		}
		r.apply(labelledSales)
		testkit.Eventually(t, "the decisions", func() bool {
			return len(r.querier().rows("SELECT 1 FROM a_sale_decisions")) == 2
		})
		r.storeLabel("fraud_label", `{"id":"1"}`)
		r.querier().wantTrainingLabels("true")
	})
}

// It is not parallel, because the count of records is that of the process.
func TestLabelsOfDecisionsNeedNoPassOverTheEvents(t *testing.T) {
	const days, perDay = 6, 90
	q := sealedSales(t, days)
	q.r.sendAs("fraud_label", true, `{"id":2500}`, `{"id":3000}`)
	testkit.SucceedsSoon(t, func() error { // the recent log counts until it is sealed
		before := rowsRead()
		q.r.wantRows("SELECT sum(_fraud), sum(_fraud_mature) FROM a_sale_decisions", "(2, 0)")
		if read := rowsRead() - before; read > (days+2)*perDay {
			return fmt.Errorf("read %d records for %d decisions", read, days*perDay)
		}
		return nil
	})
}
