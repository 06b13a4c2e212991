//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

type webhookEvent struct {
	SpecVersion, ID, Source, Subject string
	Data                             json.RawMessage
}

// receiveWebhooks verifies requests with the shell's default secret, and returns the server's URL.
func receiveWebhooks(s *shell, handle func(http.ResponseWriter, webhookEvent)) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // the node was killed
			return
		}
		secret, _ := os.ReadFile(s.dir + "/secrets/default")
		verifier, err := standard.NewWebhook(string(secret))
		var e webhookEvent
		if err != nil || verifier.Verify(body, r.Header) != nil || json.Unmarshal(body, &e) != nil ||
			e.SpecVersion != "1.0" || e.ID != r.Header.Get("webhook-id") {
			s.t.Errorf("invalid webhook: %v %s", r.Header, body)
		}
		handle(w, e)
	}))
	s.t.Cleanup(server.Close)
	return server.URL
}

func TestConnectorsPage(t *testing.T) {
	t.Parallel()
	s := newPageShell(t)
	var got output
	url := receiveWebhooks(s, func(_ http.ResponseWriter, e webhookEvent) {
		fmt.Fprintln(&got, e.Source, e.Subject, string(e.Data))
	})
	s.run(strings.NewReplacer("http://127.0.0.1:7980", url, "granary subscription ls",
		`until [ "$(granary subscription ls -o json | grep -c '"lag":0,')" = 3 ]; do sleep 0.3; done`,
	).Replace(shellBlocks(t, "docs/reference/connectors.md")))
	t.Log(&got)
	wantOutput(t, got.String(), "/streams/inbox.notifications inbox/ada", `"Lunch?"`, "/streams/job.finished job/7",
		"/streams/monitor.drift monitor/latency")
}

func TestWebhookRetries(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	var got output
	var throttled atomic.Pointer[time.Time]
	url := receiveWebhooks(s, func(w http.ResponseWriter, e webhookEvent) {
		fmt.Fprintf(&got, "%s", e.Data)
		switch {
		case string(e.Data) == `"bad"`:
			w.WriteHeader(http.StatusInternalServerError)
		case throttled.CompareAndSwap(nil, new(time.Now())):
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		case time.Since(*throttled.Load()) < 900*time.Millisecond:
			t.Error("Retry-After was ignored")
		}
	})
	const secret = "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"
	out := s.run(strings.NewReplacer("URL", url, "SECRET", secret).Replace(`
mkdir secrets && echo whsec_SECRET >secrets/default
echo 'webhooks: {allow: ["URL/in"], secrets_dir: secrets}' >connectors.yaml
granary cert init certs
export GRANARY_CERTS_DIR=certs
granary start --data-dir data --shards 2 --supervise=false --connectors connectors.yaml --log-level debug 2>&1 &
until granary topic create t; do sleep 0.2; done
granary subscription create s --stream t --webhook URL/in --min-backoff 10ms --max-attempts 3
printf 'first\nbad\nlast\n' | granary topic publish t --key k
for refused in URL/out 'URL/in?SECRET --webhook-secret-name whsec_SECRET'; do
  granary subscription create refused --stream t --webhook $refused 2>&1 || true
done
until granary subscription ls -o json | grep '"lag":0,'; do sleep 0.3; done
`) + stopNodes)
	wantOutput(t, out, "not on the allow list", "no user, query", `"deadLettered":1`, "HTTP 500", "CreateSubscription")
	if want := `"first""first""bad""bad""bad""last"`; got.String() != want {
		t.Errorf("got %s, want %s", &got, want)
	}
	if strings.Contains(out, secret) {
		t.Error("the secret was listed or logged")
	}
}

func TestGonePausesAWebhookAcrossARestart(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	var got output
	url := receiveWebhooks(s, func(w http.ResponseWriter, e webhookEvent) {
		fmt.Fprintf(&got, "%s", e.Data)
		if _, err := os.Stat(s.dir + "/restored"); err != nil && string(e.Data) != `"first"` {
			w.WriteHeader(http.StatusGone)
		}
	})
	s.run(fmt.Sprintf(`mkdir secrets && echo whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0 >secrets/default
echo 'webhooks: {allow: [%q], secrets_dir: %s/secrets}' >connectors.yaml`, url, s.dir))
	const untilPaused = `until (granary status || true) | grep 'webhook s is paused'; do sleep 0.2; done
granary subscription ls`
	node := startMessaging(s, "--connectors", s.dir+"/connectors.yaml")
	wantOutput(t, s.run(`granary topic create t
granary subscription create s --stream t --webhook `+url+` --min-backoff 10ms --max-attempts 1
printf 'first\ngone\nlast\n' | granary topic publish t --key k
`+untilPaused), "paused: HTTP 410 Gone")
	must(t, node.cmd.Process.Kill())
	node.end(t)
	startMessaging(s, "--connectors", s.dir+"/connectors.yaml")
	wantOutput(t, s.run(untilPaused+`
touch restored && granary subscription resume s && granary subscription resume s
until granary subscription ls -o json | grep '"lag":0,'; do sleep 0.2; done
while (granary status || true) | grep paused; do sleep 0.2; done`),
		"paused: HTTP 410 Gone", "resumed subscription s", "s is not paused", `"acked":3,"deadLettered":0,`)
	if want := `"first""gone""gone""last"`; got.String() != want {
		t.Errorf("got %s, want %s", &got, want)
	}
}
