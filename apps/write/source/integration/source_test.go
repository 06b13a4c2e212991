// Package integration tests webhook sources on whole nodes. Beside the unit tests, these tests would make Go
// compile the whole node a second time.
package integration

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const (
	secret = "whsec_confidential"
	file   = `
app: a
edition: 2
events:
  pay:
    fields: {id: {type: string, from: data.id}, at: time, user: {type: string, from: data.user}, cents: int}
    id: id
    time: at
    store: all
  view: {fields: {user: {type: string, from: data.user}}}
entities:
  user: {key: user, features: {pays: {count: pay}, views: {count: view}}}
decide: {pay: {rules: [{name: large, when: cents > 1000, then: review}]}}
sources:
  stripe: {verify: stripe, events: {paid: pay, viewed: view}}
  site: {each: batch, by: type, id: id, events: {paid: pay, viewed: view, both: [pay, view]}}
`
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type fixture struct {
	*testing.T
	options node.ProcessOptions
	server  *testnode.Server
	app     *testapp.Client
	router  faultyRouter
}

// faultyRouter gives the events of the user "late" an outcome, unless that is Folded.
type faultyRouter struct {
	routing.Router
	outcome *atomic.Int32
}

func (r faultyRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	outcome := actors.Outcome(r.outcome.Load())
	if outcome != actors.Folded && strings.HasSuffix(b.Events[0].Key, "/late") {
		return answer.Outcome(outcome, "injected")
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	f := &fixture{T: t, router: faultyRouter{outcome: &atomic.Int32{}}}
	f.router.outcome.Store(int32(actors.Folded))
	f.options.Options = node.Options{DataDir: "data", FS: vfs.NewMem(), Catalog: testapp.Catalog()}
	f.options.Metrics = true
	f.options.WrapRouter = func(r routing.Router) routing.Router {
		f.router.Router = r
		return f.router
	}
	f.start()
	f.app.Apply(file)
	must(appv1.NewSourceServiceClient(f.server.Conn).SetSourceSecrets(t.Context(),
		&appv1.SetSourceSecretsRequest{App: "a", Source: "stripe", Secrets: []string{secret}}))
	return f
}

func (f *fixture) start() {
	f.server = testnode.Serve(f.T, f.options)
	f.app = testapp.New(f.T, f.server.Conn)
	f.app.App = "a"
}

// request signs its body as Stripe does.
func (f *fixture) request(method, path, body string) (int, string) {
	req := must(http.NewRequestWithContext(f.Context(), method, "http://"+f.server.Addr()+path, strings.NewReader(body)))
	mac, now := hmac.New(sha256.New, []byte(secret)), time.Now().Unix()
	fmt.Fprintf(mac, "%d.%s", now, body)
	req.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", now, mac.Sum(nil)))
	res := must(http.DefaultClient.Do(req))
	defer res.Body.Close()
	return res.StatusCode, string(must(io.ReadAll(res.Body)))
}

func (f *fixture) post(source, body string, status int, part string) {
	f.Helper()
	got, text := f.request(http.MethodPost, "/apps/a/sources/"+source, body)
	if got != status || !strings.Contains(text, part) {
		f.Errorf("%.300s: got %d %s, want %d with %s", body, got, text, status, part)
	}
}

func (f *fixture) wantUser(user string, pays, views int) {
	f.Helper()
	f.app.AwaitFeatures("user", user, map[string]any{"pays": pays, "views": views})
}

// item takes further members, each with a leading comma.
func item(kind, id, user, members string) string {
	return fmt.Sprintf(`{"id":"evt_%s","type":%q,"data":{"id":%[1]q,"user":%[3]q}%s}`, id, kind, user, members)
}

func batch(items ...string) string { return `{"batch":[` + strings.Join(items, ",") + "]}" }

func TestRedeliveryWithAnotherEnvelopeIsARetry(t *testing.T) {
	f := newFixture(t)
	var wg sync.WaitGroup
	for n := range 8 {
		envelope := fmt.Sprintf(`,"cents":5,"pending_webhooks":%d,"at":%d`, n, time.Now().Unix()-int64(n))
		wg.Go(func() { f.post("stripe", item("paid", "1", "ada", envelope), 200, "") })
		wg.Go(func() { f.post("stripe", item("viewed", "2", "ada", envelope), 200, "") })
	}
	wg.Wait()
	f.post("site", batch(item("paid", "3", "ada", `,"try":1`), item("paid", "3", "ada", `,"try":2`)), 200,
		`{"accepted":1,"duplicates":1,"ignored":0}`)
	f.post("stripe", item("paid", "1", "ada", `,"cents":6`), 409, "item 0 as pay: its id was used before")
	f.wantUser("ada", 2, 1)
	status, _ := f.request(http.MethodPost, "/apps/a/events/pay", item("paid", "3", "ada", `,"try":3`))
	if status != 409 {
		t.Errorf("got %d from the plain route, which compares all members", status)
	}
}

func TestBatchIsAcknowledgedOnlyIfAllIsStored(t *testing.T) {
	f := newFixture(t)
	mixed := batch(item("both", "1", "ada", ""), item("paid", "2", "ada", `,"cents":"x"`), item("payout", "3", "ada", ""),
		item("viewed", "4", "ada", ""))
	for range 2 {
		f.post("site", mixed, 400, `item 1 as pay: cents: want a 64-bit integer, got \"x\" (1 of 4 events were not stored)`)
		f.wantUser("ada", 1, 2)
	}
	f.app.Apply(strings.NewReplacer("cents: int", "cents: string", "cents > 1000", "cents == ''").Replace(file))
	f.app.AwaitBackfill()
	f.post("site", mixed, 200, `{"accepted":1,"duplicates":3,"ignored":1}`)
	f.wantUser("ada", 2, 2)

	delayed := batch(item("viewed", "5", "bob", ""), item("paid", "6", "late", ""), item("viewed", "7", "bob", ""))
	for outcome, status := range map[actors.Outcome]int{actors.NoLeader: 503, actors.DiskFull: 429} {
		f.router.outcome.Store(int32(outcome))
		f.post("site", delayed, status, "injected")
	}
	f.wantUser("late", 0, 0)
	f.router.outcome.Store(int32(actors.Folded))
	f.post("site", delayed, 200, "")
	f.wantUser("bob", 0, 2)
	f.wantUser("late", 1, 0)
}

func TestLargeMixedBatch(t *testing.T) {
	f := newFixture(t)
	var items []string
	for i := range registry.MaxRequestEvents / 2 {
		items = append(items, item("both", fmt.Sprint(i), fmt.Sprint(i%10), ""))
	}
	f.post("site", batch(items...), 200, `"accepted":10000`)
	f.wantUser("7", 500, 500)
}

func (f *fixture) counts() (counts []string) {
	stats := must(f.app.GetAppStats(f.Context(), &appv1.GetAppStatsRequest{App: "a"}))
	if text := fmt.Sprint(stats); strings.Contains(text, secret) || stats.Sources[0].Secrets != 1 {
		f.Errorf("got %s", text)
	}
	for _, s := range stats.Sources {
		for _, c := range s.Counts {
			counts = append(counts, fmt.Sprint(s.Name, " ", c.Type, " ", c.Outcome, " ", c.Count))
		}
	}
	slices.Sort(counts)
	return counts
}

func TestCountsAndSecretsSurviveARestart(t *testing.T) {
	f := newFixture(t)
	f.post("stripe", item("payout", "1", "ada", ""), 200, "")
	f.post("stripe", "junk", 400, "")
	f.post("site", batch(item("paid", "1", "ada", ""), item("paid", "1", "ada", ""),
		item("paid", "1", "ada", `,"cents":1`), item("paid", "2", "ada", `,"cents":"x"`), "{}"), 409, "2 of 4 events")
	must(http.Post("http://"+f.server.Addr()+"/apps/a/sources/stripe", "", nil)).Body.Close()
	_, metrics := f.request(http.MethodGet, "/metrics", "")
	const metric = `granary_app_source_items_total{app="a",outcome="ignored",source="stripe"} 1`
	if !strings.Contains(metrics, metric) {
		t.Errorf("the metrics lack %s", metric)
	}
	f.counts()
	f.server.Stop()
	f.start()
	f.post("stripe", item("payout", "1", "ada", ""), 200, "")
	want := []string{"site  ignored 1", "site paid accepted 1", "site paid conflict 1", "site paid duplicate 1",
		"site paid refused 1", "stripe  refused 1", "stripe  unverified 1", "stripe payout ignored 2"}
	if got := f.counts(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	var items []string
	for i := range 1000 {
		items = append(items, item(fmt.Sprint(i, strings.Repeat("é", 100)), "", "", ""))
	}
	f.post("site", batch(items...), 200, `"ignored":1000`)
	if got := f.counts(); len(got) > 300 || !slices.Contains(got, "site  ignored 750") {
		t.Errorf("got %d counts, from %q", len(got), got[0])
	}
}

func TestSecretsAreHiddenAndGoWithTheirApp(t *testing.T) {
	f := newFixture(t)
	f.post("stripe", item("paid", "1", "ada", ""), 200, "")
	const grain = app.SourcesKind + "/a/0"
	for path, body := range map[string]string{
		"v1.GrainService/Get": `{"grain":"` + grain + `"}`, "v1.GrainService/History": `{"grain":"` + grain + `"}`,
		"app.v1.AppService/GetApp": `{"app":"a"}`, "app.v1.AppService/GetAppVersion": `{"app":"a","version":1}`,
	} {
		req := must(http.Post("http://"+f.server.Addr()+"/granary."+path, "application/json", strings.NewReader(body)))
		text := string(must(io.ReadAll(req.Body)))
		req.Body.Close()
		if strings.Contains(text, secret) || strings.Contains(text, answer.UnknownKind) != strings.Contains(body, grain) {
			t.Errorf("%s: %s", path, text)
		}
	}
	g := shardcall.Grains{Caller: shardcall.Caller{Router: f.router, Clock: shardcall.SystemClock{}},
		Catalog: f.options.Catalog}
	isStored := func() bool { return strings.Contains(string(must(g.StartGet(t.Context(), grain)()).State), secret) }
	if !isStored() {
		t.Fatal("the grain lacks the secret")
	}
	must(f.app.DeleteApp(t.Context(), &appv1.DeleteAppRequest{App: "a"}))
	f.post("stripe", item("paid", "2", "ada", ""), 404, "unknown app")
	testkit.SucceedsSoon(t, func() error {
		_, err := f.app.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: file})
		return err
	})
	f.post("stripe", item("paid", "2", "ada", ""), 401, "set it with granary app secret a stripe")
	if isStored() {
		t.Error("the secret has outlived its app")
	}
}
