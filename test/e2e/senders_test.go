//go:build unix && examples

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// runSenders sends one round to a cluster with credentials, one after the loss of a node, and one to a restored copy.
const runSenders = `
export GRANARY_LOG_LEVEL=debug GRANARY_CERTS_DIR=certs NODE_EXTRA_CA_CERTS=certs/ca.crt
retry() { until granary "$@" --target 127.0.0.1:7180; do sleep 0.2; done; }
granary cert init certs >&2
for n in 0 1 2; do launch $n --certs-dir certs; done
for n in 0 1 2; do await $n; done
retry app apply "$senders"/app.yaml >&2
retry auth key create site --role publish:app/shop >site.secret
for source in stripe adyen platform shopify standard; do
  od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >$source.secret
  granary app secret shop $source <$source.secret >&2
done
node "$senders"/send.js 127.0.0.1:7080 one

kill -9 ${pid[0]}
retry sql 'SELECT count(*) FROM shop_payment' >&2
node "$senders"/send.js 127.0.0.1:7180 two

launch 0 --certs-dir certs
await 0
granary backup create backups >&2
kill -9 ${pid[@]} && wait
granary restore backups --data-dir restored >&2
granary start --data-dir restored --certs-dir certs >&2 &
await 0
node "$senders"/send.js 127.0.0.1:7080 three
granary sql 'SELECT user, payments, cents, orders, views FROM shop_user ORDER BY user' -o csv | tr -d '"'
kill $! && wait
`

// TestSenders calls an app's sources with the libraries of Stripe, Adyen, Shopify, Standard Webhooks and Segment.
func TestSenders(t *testing.T) {
	t.Parallel()
	senders, err := filepath.Abs("testdata/senders")
	must(t, err)
	const want = `user,payments,cents,orders,views
adyen,6,600,0,0
platform,3,300,0,0
segment,0,0,0,6
shopify,0,0,3,0
standard,3,300,0,0
stripe,3,300,0,0
`
	s := newShell(t)
	got := s.run(fmt.Sprintf("senders=%q", senders) + nodeFunctions + runSenders)
	if got != want {
		t.Errorf("want:\n%s", want)
	}
	secret, err := os.ReadFile(filepath.Join(s.dir, "stripe.secret"))
	must(t, err)
	if strings.Contains(s.stderr, string(secret)) {
		t.Error("a node has logged a secret")
	}
}
