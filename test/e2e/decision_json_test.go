//go:build unix

package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

// blockMerchant returns once the node has a copy of the new policy, which even a degraded decision then uses.
func blockMerchant(s *shell, key string) {
	s.run(`echo '{blocked_merchants: [` + key + `]}' | granary fraud policy apply -
until granary ask account/first Authorize '{"transactionId":"'$RANDOM'","merchant":"` + key + `"}' |
  grep REASON_BLOCK; do sleep 0.1; done`)
}

func TestDeclineSaysNotApproved(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	var webhooks output
	url := receiveWebhooks(s, func(_ http.ResponseWriter, e webhookEvent) { fmt.Fprintf(&webhooks, "%s", e.Data) })
	s.run(fmt.Sprintf(`mkdir secrets && echo whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0 >secrets/default
echo 'webhooks: {allow: [%q], secrets_dir: %s/secrets}' >connectors.yaml`, url, s.dir))
	startMessaging(s, "--shards", "2", "--connectors", s.dir+"/connectors.yaml")
	const payment = `{"transactionId":"t","merchant":"m","amountCents":500}`
	blockMerchant(s, "m")
	s.run(`granary subscription create hook --stream fraud.alerts --webhook ` + url + `
granary subscription create pull --stream fraud.alerts
granary ask account/a Charged '` + payment + `'`)
	declined := regexp.MustCompile(`"approved": ?false`)
	testkit.Eventually(t, "the webhook", func() bool { return webhooks.String() != "" })
	if !declined.MatchString(webhooks.String()) {
		t.Errorf("webhook: %s", &webhooks)
	}
	for _, command := range []string{
		`granary ask account/a Authorize '` + payment + `'`,
		`granary grain history account/a -o json`,
		`granary tail fraud.alerts --from beginning --until-live -o json`,
		`granary consume pull --max 1 -o json`,
		`granary sql 'SELECT data FROM fraud_alerts'`,
		`granary fraud explain account/a t -o json`,
		`curl -sS 'http://127.0.0.1:7080/v1/streams/fraud.alerts?from=beginning&until_live'`,
	} {
		if out := s.run(command); !declined.MatchString(out) {
			t.Errorf("%s: %s", command, out)
		}
	}
	out := s.run(`curl -sS http://127.0.0.1:7080/granary.v1.EventService/Ask -H 'Content-Type: application/json' \
  -d '{"event": {"grain": "account/b", "type": "Authorize", "json": ` + payment + `}}'`)
	if len(declined.FindAllString(out, -1)) != 2 {
		t.Errorf("want approved in both reply and json: %s", out)
	}
}
