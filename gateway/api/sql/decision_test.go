package sql_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const undecided = `
app: pay
events:
  payment: {fields: {id: int, at: time, card: string, shop: int, cents: int, outcome: string}, id: id, time: at}
  chargeback: {fields: {payment: int}}
entities:
  card: {key: card, features: {tries: {count: payment, over: 1h}, spend: {avg: payment.cents}}}
  shop: {key: shop, features: {risk: {rate: fraud}, frauds: {count: fraud}, sales: {count: payment}}}
labels:
  fraud: {of: payment, by: chargeback.payment, otherwise: false, after: 1h}
  audited: {of: payment}
`

const decided = undecided + `
models: {own: {learn: fraud}}
decide:
  payment:
    rules:
      - {name: large, when: cents > card.spend, then: review, shadow: true}
      - {name: burst, when: card.tries >= 2, then: decline}
`

func (f *fixture) sendDecided() {
	f.Send("payment", payment(1, 0, "ada", 7, 100), payment(2, time.Minute, "ada", 7, 300))
	f.Send("fraud_label", `{"id":1,"at":"2019-07-01 12:01:30"}`)
	f.Send("payment", payment(3, 2*time.Minute, "ada", 7, 50))
}

func TestDecisionTable(t *testing.T) {
	f := start(t, decided)
	f.sendDecided()
	f.sendDecided()
	f.expect(`SELECT id, event_time, version, outcome, rule, shadow_outcome, shadow_rule, own, degraded IN (0, 1), matched,
		failed, contributions, cents, outcome_2, card_tries, _scores FROM pay_payment_decisions ORDER BY id`,
		`1 2019-07-01 12:00:00 1 approve NULL approve NULL NULL 1 [] ["large"] [] 100 NULL 0 {"own":null}; `+
			`2 2019-07-01 12:01:00 1 approve NULL review large NULL 1 [] [] [] 300 NULL 1 {"own":null}; `+
			`3 2019-07-01 12:02:00 1 decline burst decline burst NULL 1 ["burst"] [] [] 50 NULL 2 {"own":null}`)
	f.expect("SELECT shop_risk = 0.5 OR degraded FROM pay_payment_decisions WHERE id = 3", "1")

	// The mark of the label is in the history of the card.
	f.expect(`SELECT (SELECT count(*) FROM pay_payment), (SELECT count(*) FROM pay_payment_features)`, "3 3")
	f.expect("SELECT sales, frauds FROM pay_shop", "3 1")
	f.expect("SELECT _at, sales, risk FROM pay_shop WHERE _at IN ('2019-07-01 12:01', '2019-07-01 12:01:30')",
		"2019-07-01 12:01:00 2 0; 2019-07-01 12:01:30 2 0.5")
	f.expect("SELECT tries FROM pay_card WHERE _at = '2019-07-01 12:01'", "2")

	views := sqlv1.NewViewServiceClient(f.server.Conn)
	_, err := views.CreateView(t.Context(), &sqlv1.CreateViewRequest{View: "frauds",
		Query: &sqlv1.ContinuousQuery{Sql: "SELECT id FROM pay_payment_decisions WHERE _fraud"}})
	if err == nil || !strings.Contains(err.Error(), "_fraud changes after its decision") {
		t.Errorf("a view of labels: %v", err)
	}
	f.must(views.CreateView(t.Context(), &sqlv1.CreateViewRequest{View: "declined", Start: &pb.Start{Beginning: true},
		Query: &sqlv1.ContinuousQuery{Sql: "SELECT id, card_tries FROM pay_payment_decisions WHERE outcome = 'decline'"}}))
	testkit.Eventually(t, "the view's row", func() bool {
		return slices.Equal(f.query("SELECT data FROM declined"), []string{`{"id":"3","card_tries":2}`})
	})

	f.Apply(strings.NewReplacer("tries:", "n:", "avg:", "max:").Replace(undecided))
	f.AwaitBackfill()
	f.Send("payment", payment(4, 3*time.Minute, "ada", 7, 1))
	f.expect("SELECT id, outcome, card_n, card_spend FROM pay_payment_decisions WHERE id > '2'", "3 decline 2 NULL")
	f.expect("SELECT card_spend FROM pay_payment_features", "NULL; 100; 300; 300")
}

func TestLabelColumns(t *testing.T) {
	f := start(t, decided)
	f.sendDecided()
	const labels = "SELECT fraud, audited FROM pay_payment_features"
	f.Send("audited_label", `{"id":2,"value":false}`)
	f.Send("chargeback", `{"payment":404}`) // its arrival says nothing about a history from 2019
	f.expect(labels, "1 NULL; NULL 0; NULL NULL")
	f.expect("SELECT _fraud_time, _id FROM pay_payment_features LIMIT 2", "2019-07-01 12:01:30 1; NULL 2")
	before := timestamppb.Now()

	f.Send("payment", payment(4, 61*time.Minute, "bob", 7, 1))
	f.expect(labels, "1 NULL; 0 0; NULL NULL; NULL NULL")
	f.expect(labels+" WHERE at = '2019-07-01 12:01'", "0 0")
	f.Send("chargeback", `{"payment":4}`)
	f.Send("fraud_label", `{"id":1,"value":false,"at":"2019-07-01 13:02:00"}`)
	f.expect(labels, "0 NULL; 0 0; NULL NULL; 1 NULL") // the third was declined
	f.at = before
	f.expect(labels, "1 NULL; NULL 0; NULL NULL")
}

func TestDecisionTableKeepsItsName(t *testing.T) {
	f := start(t, decided)
	f.Apply("{app: pay_payment, events: {decisions: {fields: {x: int}}}, " +
		"entities: {x: {key: x, features: {n: {count: decisions}}}}}")
	f.expect("SELECT count(rule) FROM pay_payment_decisions", "0")
	f.expect(`SELECT count(x) FROM "app:pay_payment/decisions"`, "0")
	list, err := sqlv1.NewSQLServiceClient(f.server.Conn).ListTables(t.Context(), &sqlv1.ListTablesRequest{})
	f.must(list, err)
	var got []string
	for _, table := range list.Tables {
		if strings.Contains(table.Source, "decisions") || strings.HasPrefix(table.Source, "granary.") {
			got = append(got, table.Name)
		}
	}
	want := "[app:pay_payment/decisions pay_payment_decisions pay_payment_decisions_features]"
	if fmt.Sprint(got) != want {
		t.Errorf("listed %v, want %s", got, want)
	}
}

// holdingOut has a model of one tree, which gives 0.9 to the postcode that a CSV export writes as '0742.
const holdingOut = `
app: pay
events:
  payment: {fields: {id: int, at: time, card: string, zip: string, stopped: string}, id: id, time: at}
entities: {card: {key: card, features: {tries: {count: payment}}}}
labels: {fraud: {of: payment, otherwise: false, after: 1h}}
models: {risk: {file: m.txt}}
decide: {payment: {holdout: 0.25, rules: [{name: risky, when: risk > 0.5, then: decline}]}}
`

var postcodeModel = strings.ReplaceAll(`tree version=v4 num_class=1 num_tree_per_iteration=1 max_feature_idx=0
objective=regression feature_names=zip feature_infos=-1:0:1  Tree=0 num_leaves=2 num_cat=1 split_feature=0 threshold=0
decision_type=1 left_child=-1 right_child=-2`, " ", "\n") + `
leaf_value=0.9 0.1
leaf_weight=1 1
leaf_count=1 1
cat_boundaries=0 1
cat_threshold=1


end of trees

parameters:

end of parameters

pandas_categorical:[["'0742", "K1A"]]
`

func TestStopColumns(t *testing.T) {
	f := start(t, "{app: pay, events: {e: {fields: {k: int}}}, entities: {k: {key: k, features: {n: {count: e}}}}}")
	f.must(f.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: holdingOut,
		Files: []*appv1.ModelFile{{Path: "m.txt", Data: []byte(postcodeModel)}}}))
	f.AwaitBackfill()
	events := []string{`{"id":100,"at":"2019-08-01","card":"ada","zip":"K1A"}`}
	for id := range 40 {
		events = append(events, fmt.Sprintf(`{"id":%d,"at":"2019-07-01","card":"ada","zip":"0742","stopped":"own"}`, id))
	}
	f.Send("payment", events...)
	f.expect(`SELECT DISTINCT outcome, risk, stopped, stopped_2, holdout_weight FROM pay_payment_decisions ORDER BY 1, 2`,
		"approve 0.1 NULL 0 1; approve 0.9 own 0 4; decline 0.9 own 1 1")
	const training = "SELECT DISTINCT stopped_2, holdout_weight, fraud FROM pay_payment_features WHERE id < 100 ORDER BY 1"
	f.expect(training, "0 4 0; 1 1 NULL")
	f.expect("SELECT * FROM pay_payment_features WHERE id = 100",
		"2019-08-01 00:00:00 100 2019-08-01 00:00:00 ada K1A NULL 0 NULL 0 1 0")

	for id := range 40 {
		f.Send("fraud_label", fmt.Sprintf(`{"id":%d}`, id))
	}
	f.expect(training, "0 4 1; 1 1 1")

	f.must(f.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "payment", History: true,
		Events: []string{`{"id":200,"at":"2019-07-01","card":"ada","zip":"0742"}`}}))
	f.expect("SELECT outcome, stopped_2, holdout_weight FROM pay_payment_decisions WHERE id = 200", "decline 0 1")
	f.expect("SELECT stopped_2, fraud FROM pay_payment_features WHERE id = 200", "0 0")
}
