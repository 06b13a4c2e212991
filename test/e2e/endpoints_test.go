//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/granary-dev/granary/apps/write/outbox"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// endpointSecrets has the secret that each endpoint expects. Only the bank has one of its own.
var endpointSecrets = map[string]string{
	"bank": "whsec_YmFua2JhbmtiYW5rYmFua2JhbmtiYW5r", "mail": "whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0",
}

// endpointFiles sets timeouts that outlast the test, so a request that waited for a hanging one would never end.
const endpointFiles = `
mkdir secrets
echo BANK_SECRET >secrets/shop.bank
echo MAIL_SECRET >secrets/default
echo "webhooks: {allow: [URL/bank, URL/mail], secrets_dir: $PWD/secrets, timeout: 1h}" >connectors.yaml
cat >app.yaml <<END
app: shop
edition: 2
actors:
  caller: {file: caller.star, state: {results: []}}
endpoints:
  bank: {url: URL/bank, timeout: 1h}
  mail: {url: URL/mail, timeout: 1h}
END
cat >caller.star <<END
def post(ctx, endpoint, id):
    ctx.http(endpoint, id, {"id": id}, then = "_record", keep = {"id": id})

def _record(ctx, result, error, id):
    ctx.state["results"].append("%s: %s" % (id, error or result["status"]))
END
`

// endpointCaller is an actor on a node, with a server for its endpoints.
type endpointCaller struct {
	*shell
	url    string
	node   *program
	actors appv1.ActorServiceClient
}

// newEndpointCaller verifies each request before it passes its id to handle.
func newEndpointCaller(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, id string)) *endpointCaller {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // the node was killed
			return
		}
		id := r.Header.Get("Idempotency-Key")
		verifier, err := standard.NewWebhook(endpointSecrets[r.URL.Path[1:]])
		if err != nil || verifier.Verify(body, r.Header) != nil || id != r.Header.Get("webhook-id") ||
			string(body) != fmt.Sprintf(`{"id":%q}`, id) {
			t.Errorf("invalid request to %s: %v %s", r.URL, r.Header, body)
		}
		handle(w, r, id)
	}))
	t.Cleanup(server.Close)
	c := &endpointCaller{shell: newShell(t), url: server.URL}
	c.run(strings.NewReplacer("URL", c.url, "BANK_SECRET", endpointSecrets["bank"],
		"MAIL_SECRET", endpointSecrets["mail"]).Replace(endpointFiles))
	c.start()
	c.run("granary app apply app.yaml")
	return c
}

func (c *endpointCaller) start() {
	c.node = startMessaging(c.shell, "--connectors", c.dir+"/connectors.yaml")
	c.actors = appv1.NewActorServiceClient(c.node.dial(c.t))
}

func (c *endpointCaller) post(endpoint, id string) {
	c.t.Helper()
	_, err := c.actors.CallActor(c.t.Context(), &appv1.CallActorRequest{App: "shop", Actor: "caller", Key: "a",
		Method: "post", Json: fmt.Sprintf(`{"endpoint":%q,"id":%q}`, endpoint, id)})
	must(c.t, err)
}

// await waits until the actor has exactly these results, in any order, and a number of requests without one.
func (c *endpointCaller) await(waiting int, results ...string) {
	c.t.Helper()
	slices.Sort(results)
	testkit.SucceedsSoon(c.t, func() error {
		res, err := c.actors.GetActor(c.t.Context(), &appv1.GetActorRequest{App: "shop", Actor: "caller", Key: "a"})
		must(c.t, err)
		var state struct{ Results []string }
		must(c.t, json.Unmarshal([]byte(res.Json), &state))
		slices.Sort(state.Results)
		if len(res.Requests) != waiting || !slices.Equal(state.Results, results) {
			return fmt.Errorf("%d requests wait with the results %q, want %d with %q", len(res.Requests), state.Results,
				waiting, results)
		}
		return nil
	})
}

// gauge counts the requests in progress.
type gauge struct {
	mu        sync.Mutex
	now, peak int
}

func (g *gauge) add(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.now += n
	g.peak = max(g.peak, g.now)
}

func (g *gauge) read() (now, peak int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.now, g.peak
}

func TestHangingEndpointDelaysNothingElse(t *testing.T) {
	t.Parallel()
	const requests, limit = 3 * outbox.MaxConcurrent, 2 * outbox.MaxConcurrent // first attempts and repeated ones
	var hanging gauge
	recovered := make(chan struct{})
	c := newEndpointCaller(t, func(_ http.ResponseWriter, r *http.Request, id string) {
		if !strings.HasPrefix(id, "hangs") {
			return
		}
		hanging.add(1)
		defer hanging.add(-1)
		select {
		case <-recovered:
		case <-r.Context().Done():
		}
	})
	awaitFullPool := func() {
		testkit.Eventually(t, "hanging requests", func() bool {
			now, _ := hanging.read()
			return now >= outbox.MaxConcurrent
		})
	}
	results := []string{"receipt: 200", "new: 200"}
	for i := range requests {
		c.post("bank", fmt.Sprint("hangs-", i))
		results = append(results, fmt.Sprintf("hangs-%d: 200", i))
	}
	awaitFullPool()
	c.post("mail", "receipt")
	c.await(requests, "receipt: 200")

	must(t, c.node.cmd.Process.Kill())
	c.node.end(t)
	testkit.Eventually(t, "closed connections", func() bool {
		now, _ := hanging.read()
		return now == 0
	})
	c.start()
	awaitFullPool()
	c.post("bank", "new") // repeated attempts have a pool of their own
	c.await(requests, "receipt: 200", "new: 200")

	if _, peak := hanging.read(); peak > limit {
		t.Errorf("the endpoint had %d concurrent requests, want at most %d", peak, limit)
	}
	close(recovered)
	c.await(0, results...)
}

func TestFailingRequestDelaysNoOther(t *testing.T) {
	t.Parallel()
	const retryAfter = 3 * time.Second // longer than the first delays without that header
	var failures atomic.Int64
	var throttled atomic.Pointer[time.Time]
	c := newEndpointCaller(t, func(w http.ResponseWriter, _ *http.Request, id string) {
		switch {
		case id == "fails":
			failures.Add(1)
			w.WriteHeader(http.StatusInternalServerError)
		case id != "throttled":
		case throttled.CompareAndSwap(nil, new(time.Now())):
			w.Header().Set("Retry-After", fmt.Sprint(retryAfter.Seconds()))
			w.WriteHeader(http.StatusTooManyRequests)
		case time.Since(*throttled.Load()) < retryAfter*9/10:
			t.Error("Retry-After was ignored")
		}
	})
	c.post("bank", "fails")
	c.post("bank", "throttled")
	testkit.Eventually(t, "a repeated attempt", func() bool { return failures.Load() >= 2 })
	c.post("bank", "later")
	c.await(1, "throttled: 200", "later: 200")
}

func TestEndpointsStayOnTheAllowList(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a server that is not on the allow list got a request for %s", r.URL)
	}))
	t.Cleanup(other.Close)
	c := newEndpointCaller(t, func(w http.ResponseWriter, r *http.Request, _ string) {
		http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
	})
	out := c.run(fmt.Sprintf("sed 's|%s/bank|%s/bank|' app.yaml >edit.yaml\n! granary app apply edit.yaml 2>&1",
		c.url, other.URL))
	wantOutput(t, out, outbox.EndpointRefused, "endpoints.bank", "not on the allow list", "next: correct the url")
	c.post("bank", "moved")
	c.await(0, "moved: 307")
}
