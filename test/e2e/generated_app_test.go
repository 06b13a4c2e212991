//go:build unix

package e2e

import "testing"

// generatedAppScript generates an app from a file of payments, trains it, and exports its training set. It takes the
// steps of the tutorial without Python.
const generatedAppScript = `
awk -v now="$(date +%s)" 'BEGIN {
  print "id,time,card,shop,amount,fraud"
  for (i = 0; i < 3000; i++) {
    random = (random * 75 + 74) % 65537
    fraud = random % 23 == 0
    amount = (20 + i * 37 % 80) * (1 + 9 * fraud)
    printf "p%d,%d,c%d,s%d,%.2f,%d\n", i, now - (3000 - i) * 864, i % 97, i % 31, amount, fraud
  }
}' >payments.csv
granary app init --from payments.csv --label fraud --name payments --event payment >app.yaml
granary eval app app.yaml payments.csv --label-delay 1d
granary dev --data-dir data &
until granary status 2>/dev/null; do sleep 1; done
granary app apply app.yaml
granary import app payments payment payments.csv --history --label-delay 1d
curl -fsS 127.0.0.1:7080/apps/payments/events/payment -d '{"id":"x1","card":"c1","shop":"s1","amount":800}'
granary app send payments payment '{"id":"x2","card":"c2","shop":"s1","amount":900}'
granary app explain payments x2
granary app label payments fraud x2
sed 's/>= 0.8, then: decline/>= 0.5, then: decline/' app.yaml >stricter.yaml
granary app backtest stricter.yaml
granary app show payments
granary export payments_payment_features --to training.parquet
kill $! && wait
`

func TestGeneratedAppDecides(t *testing.T) {
	t.Parallel()
	wantMatches(t, newPageShell(t).run(generatedAppScript), `\nx2 +decline +high_risk `)
}
