package sql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/routing/answer"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
)

const checkedApp = `
app: pay
events:
  payment: {fields: {id: int, at: time, card: string, cents: int}, id: id, time: at}
  chargeback: {fields: {id: int}}
labels: {fraud: {of: payment, by: chargeback.id, otherwise: false}}
entities:
  card: {key: card, features: {tries: {count: payment}, amounts: {distinct: payment.cents}}}
decide:
  payment: {otherwise: approve}
`

// warningsOf runs a statement with Query and with StreamQuery, which must agree.
func (f *fixture) warningsOf(text string, parameters ...*sqlv1.Parameter) (string, error) {
	f.T.Helper()
	client := sqlv1.NewSQLServiceClient(f.server.Conn)
	whole, wholeErr := client.Query(f.T.Context(), &sqlv1.QueryRequest{Sql: text, Parameters: parameters})
	stream, err := client.StreamQuery(f.T.Context(), &sqlv1.StreamQueryRequest{Sql: text, Parameters: parameters})
	var streamed []string
	for err == nil {
		var part *sqlv1.StreamQueryResponse
		part, err = stream.Recv()
		streamed = append(streamed, part.GetWarnings()...)
	}
	if wholeErr != nil && err.Error() != wholeErr.Error() || fmt.Sprint(streamed) != fmt.Sprint(whole.GetWarnings()) {
		f.T.Errorf("%s: Query gave %q, %v, but StreamQuery %q, %v", text, whole.GetWarnings(), wholeErr, streamed, err)
	}
	return strings.Join(streamed, "\n"), wholeErr
}

func TestMisleadingStatementsFail(t *testing.T) {
	f := start(t, checkedApp)
	for text, rewrite := range map[string]string{
		"SELECT count(*) FROM pay_payment WHERE event_time >= current_date - 7":   "date(current_date, '-7 days')",
		"SELECT count(*) FROM pay_payment WHERE event_time >= date('now', :span)": "'-7 days'",
		"SELECT avg(_fraud) FROM pay_payment_decisions":                           "WHERE _fraud_mature",
		"SELECT avg(fraud) FROM pay_payment_features":                             "WHERE fraud_mature",
	} {
		_, err := f.warningsOf(text, textParameter("span", "-1 week"))
		if err == nil || answer.FromStatus(err).Reason != sql.InvalidSQL || !strings.Contains(err.Error(), rewrite) {
			t.Errorf("%s: got %v, want a refusal with %s", text, err, rewrite)
		}
	}
	f.expect("SELECT avg(_fraud) FROM pay_payment_decisions WHERE _fraud_mature", "NULL")
}

func TestEstimatesAreMarked(t *testing.T) {
	f := start(t, checkedApp)
	for batch := range 3 {
		var events []string
		for i := 500 * batch; i < 500*(batch+1); i++ {
			events = append(events, fmt.Sprintf(`{"id":%d,"at":%d,"card":"a","cents":%[1]d}`, i, noon.Unix()+int64(i)))
		}
		f.Send("payment", events...)
	}
	for text, marked := range map[string]bool{
		"SELECT * FROM pay_card":                     true,
		"SELECT key FROM pay_card WHERE amounts > 5": true,
		"SELECT amounts, _approximate FROM pay_card": false,
		"SELECT tries, _incomplete FROM pay_card":    false,
	} {
		warnings, err := f.warningsOf(text)
		if err != nil || strings.Contains(warnings, "pay_card.amounts;") != marked {
			t.Errorf("%s: got %q, %v", text, warnings, err)
		}
	}
}
