//go:build unix

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
)

const sqlPage = "docs/reference/sql.md"

// trainingQuery returns the statement that the page tells its reader to copy.
func trainingQuery(t *testing.T) string {
	query, err := os.ReadFile("../../examples/fraud-training.sql")
	must(t, err)
	return string(query)
}

func TestTrainingQueryNamesEveryFeature(t *testing.T) {
	query := trainingQuery(t)
	for position, f := range feature.All {
		want := fmt.Sprintf("ifnull(a ->> %d, 0.0) AS %s,", position, f.Name)
		if i := slices.Index(feature.OfMerchant, feature.ID(position)); i >= 0 {
			want = fmt.Sprintf("ifnull(m ->> %d, 0.0) AS %s,", i, f.Name)
		}
		if !strings.Contains(query, want) {
			t.Errorf("the query lacks %s", want)
		}
	}
}

// TestSQLPage follows the page, and checks that no label reaches the features of its own or an earlier transaction.
func TestSQLPage(t *testing.T) {
	t.Parallel()
	const stop = "kill $! && wait\n"
	copyQuery := "printf %s " + shellQuote(trainingQuery(t)) + " >fraud-training.sql\n"
	out := newPageShell(t).run(copyQuery + strings.Replace(shellBlocks(t, sqlPage), stop, `
scored() { until [[ $(granary sql -o csv 'SELECT count(*) FROM merchant_seen') == *$1 ]]; do sleep 0.1; done; }
training() {
  granary sql -o csv -p until:timestamp=$1 "SELECT printf('%s:%d:%d:%d:%d', transaction_id, amount_cents,
    charges_30d, frauds_30d, fraud) AS r FROM ($(cat fraud-training.sql)) ORDER BY 1" |
    tail -n +2 | xargs
}
scored 5
echo "before: $(training 2024-05-01)"
send() {
  echo '{"specversion":"1.0","id":"'$2'","source":"/t","subject":"account/ada","type":"'$1'","time":"'$2'T00:00:00Z",'\
'"data":'$3'}' | granary publish
}
send Labelled 2024-04-10 '{"transactionId":"t2","fraud":false}'
send Authorize 2024-04-11 '{"transactionId":"t3","merchant":"bakery","amountCents":520}'
send Authorize 2024-04-12 '{"transactionId":"t6","merchant":"kiosk","amountCents":700}'
echo "corrected: $(training 2024-05-01)"
echo "earlier: $(training 2024-04-01)"
`+stop, 1))
	for _, want := range []string{
		"before: t1:450:0:0:0 t2:90000:1:0:1 t3:520:2:1:0 t4:3000:0:0:0\n",
		"corrected: t1:450:0:0:0 t2:90000:1:0:0 t3:520:2:1:0 t4:3000:0:0:0 t6:700:1:0:0\n",
		"earlier: t1:450:0:0:0 t2:90000:1:0:1\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("want %s", want)
		}
	}
}
