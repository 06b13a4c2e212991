package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const (
	sendEvents   = appv1.AppService_SendEvents_FullMethodName
	streamEvents = appv1.AppService_StreamEvents_FullMethodName
	getFeatures  = appv1.AppService_GetFeatures_FullMethodName
	applyApp     = appv1.AppService_ApplyApp_FullMethodName
)

func appFile(name string) *appv1.ApplyAppRequest {
	return &appv1.ApplyAppRequest{Source: "app: " + name + `
events: {visit: {fields: {id: int, user: string}, id: id, store: all}}
entities: {user: {key: user, features: {visits: {count: visit}}}} # confidential
`}
}

// startApp starts shards with the app a.
func startApp(t *testing.T) *secured {
	s := startSecured(t)
	s.admin.expect("", applyApp, appFile("a"))
	return s
}

// visits returns n events of one user, with ids from first on.
func visits(first, n int) *appv1.SendEventsRequest {
	req := &appv1.SendEventsRequest{App: "a", Event: "visit"}
	for id := range n {
		req.Events = append(req.Events, fmt.Sprintf(`{"id":%d,"user":"u"}`, first+id))
	}
	return req
}

func readVisits(app string) *appv1.GetFeaturesRequest {
	return &appv1.GetFeaturesRequest{App: app, Entity: "user", Keys: []string{"u"}}
}

func (s *secured) expectVisits(want int64) {
	s.t.Helper()
	c := testapp.New(s.t, s.admin.conn)
	c.App = "a"
	c.AwaitFeatures("user", "u", map[string]any{"visits": want})
}

// streamBatches sends the batches on a stream that stays open.
func (c caller) streamBatches(batches ...*appv1.SendEventsRequest) appv1.AppService_StreamEventsClient {
	ctx, cancel := context.WithTimeout(c.s.t.Context(), testkit.Timeout)
	c.s.t.Cleanup(cancel)
	stream := orPanic(appv1.NewAppServiceClient(c.conn).StreamEvents(ctx))
	for _, batch := range batches {
		_ = stream.Send(&appv1.StreamEventsRequest{Batch: batch}) // Recv returns the status
	}
	return stream
}

// expectAnswers reads a stream to its end. The reason "" is a regular end.
func expectAnswers(t *testing.T, stream appv1.AppService_StreamEventsClient, reason string, accepted ...uint32) {
	t.Helper()
	var got []uint32
	res, err := stream.Recv()
	for ; err == nil; res, err = stream.Recv() {
		got = append(got, res.Result.Accepted)
	}
	if !slices.Equal(got, accepted) || grpcFailure(err).reason != reason || reason == "" && !errors.Is(err, io.EOF) {
		t.Errorf("accepted %v, then %v; want %v, then %q", got, err, accepted, reason)
	}
}

// heldRouter keeps the batches of entities from their shards until release.
type heldRouter struct {
	routing.Router
	mu       sync.Mutex
	held     []func()
	released bool
	// waited reports whether the latest batch would wait for room in its shard.
	waited atomic.Bool
}

func (r *heldRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if b.Events[0].Kind.Name != app.EntityKind { // the gateway also reports its fault counts every few seconds
		return r.Router.Publish(ctx, shard, b, wait)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waited.Store(wait); r.released {
		return r.Router.Publish(ctx, shard, b, wait)
	}
	r.held = append(r.held, func() { orPanic(0, r.Router.Publish(context.WithoutCancel(ctx), shard, b, true)) })
	return nil
}

func (r *heldRouter) await(t *testing.T, batches int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint(batches, " held batches"), func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.held) == batches
	})
}

// release commits the latest batch first.
func (r *heldRouter) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, publish := range slices.Backward(r.held) {
		publish()
	}
	r.held, r.released = nil, true
}

func (s *secured) serveHeld(limits gateway.Limits) (caller, *heldRouter) {
	r := &heldRouter{Router: s}
	return s.serve(func(o *gateway.Options) { o.Router, o.Limits = r, limits }).withCertificate(s.dir), r
}

func TestAppStreamPipelinesAndAnswersInOrder(t *testing.T) {
	t.Parallel()
	s := startApp(t)
	c, router := s.serveHeld(gateway.Limits{})
	stream := c.streamBatches(visits(0, 1), visits(10, 2), visits(0, 0), visits(20, 3))
	_ = stream.CloseSend()
	router.await(t, 3)
	router.release()
	expectAnswers(t, stream, "", 1, 2, 0, 3)

	bad := visits(40, 1)
	bad.Events = append(bad.Events, `{"user":[7]}`)
	expectAnswers(t, c.streamBatches(visits(30, 4), bad, visits(50, 1)), "INVALID_EVENT", 4)
	expectAnswers(t, c.streamBatches(nil), "UNKNOWN_APP")
	expectAnswers(t, c.streamBatches(visits(100, 10_001)), "TOO_MANY_EVENTS")
	s.expectVisits(10)
}

func TestAppStreamIsBoundedAndAnswersAtShutdown(t *testing.T) {
	t.Parallel()
	s := startApp(t)
	c, router := s.serveHeld(gateway.Limits{StreamInFlight: 25 * flow.EventCost})
	stream := c.streamBatches(visits(0, 10), visits(10, 10), visits(20, 10))
	router.await(t, 2) // the third exceeds the stream's share
	go c.gateway.Stop(t.Context())
	testkit.Eventually(t, "the shutdown begins", func() bool {
		return c.call(sendEvents, visits(0, 0)).reason == "NODE_STOPPING"
	})
	router.release()
	// The third batch may see the room before it sees the shutdown.
	answered := int64(0)
	res, err := stream.Recv()
	for ; err == nil; res, err = stream.Recv() {
		answered += int64(res.Result.Accepted)
	}
	if answered < 20 || grpcFailure(err).reason != "NODE_STOPPING" {
		t.Errorf("%d events were answered, then %v", answered, err)
	}
	s.expectVisits(answered)
}

func TestAppEventsShareTheBudget(t *testing.T) {
	t.Parallel()
	c, router := startApp(t).serveHeld(gateway.Limits{InFlight: 16 << 20})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stream := orPanic(appv1.NewAppServiceClient(c.conn).StreamEvents(ctx))
	for range 3 {
		orPanic(0, stream.Send(&appv1.StreamEventsRequest{Batch: visits(0, 10_000)}))
	}
	router.await(t, 30)
	probe := visits(0, 10_000)
	probe.Event = "unknown"
	c.expect("GATEWAY_OVERLOADED", sendEvents, probe)
	cancel()
	testkit.Eventually(t, "the canceled stream returns its budget", func() bool {
		return c.call(sendEvents, probe).reason == "UNKNOWN_EVENT"
	})
}

func TestLargeAppCallsWaitForRoom(t *testing.T) {
	t.Parallel()
	c, router := startApp(t).serveHeld(gateway.Limits{})
	router.release()
	for events, want := range map[int]bool{31: false, 32: true} {
		if c.expect("", sendEvents, visits(100*events, events)); router.waited.Load() != want {
			t.Errorf("%d events wait for room: %v, want %v", events, !want, want)
		}
	}
}

func TestBulkAppEventsYieldToCalls(t *testing.T) {
	t.Parallel()
	s, waiting := startApp(t), make(chan struct{}, 1)
	controller := flow.New(func(time.Duration) {
		select {
		case waiting <- struct{}{}:
		default:
		}
	})
	blocker := &flow.Ticket{Source: new(flow.Source), Cost: 1 << 30, Grant: func() {}}
	controller.Request(time.Now().Add(time.Hour), blocker) // never overdue
	c := s.serve(func(o *gateway.Options) { o.Cluster = flowCluster{town{}, controller} }).withCertificate(s.dir)
	stream := c.streamBatches(visits(0, 2), visits(10, 3000))
	_ = stream.CloseSend()
	testkit.Eventually(t, "the stream waits for admission", func() bool { return len(waiting) > 0 })
	c.expect("", sendEvents, visits(2, 1))
	c.expect("GATEWAY_OVERLOADED", sendEvents, visits(5000, 100))
	s.expectVisits(1)
	controller.Cancel(time.Now(), blocker)
	expectAnswers(t, stream, "", 2, 3000)
}

func TestAppEventsCountAgainstTheRateLimit(t *testing.T) {
	t.Parallel()
	s := startApp(t)
	limited := func() caller {
		return s.admin.withToken(s.createKey(&v1.CreateKeyRequest{Name: "k", Roles: []string{"publish"}, RateLimit: 50}))
	}
	for path, req := range map[string]proto.Message{
		sendEvents: visits(0, 51), streamEvents: &appv1.StreamEventsRequest{Batch: visits(0, 51)},
	} {
		c := limited()
		c.expect("", path, req)
		c.expect("RATE_LIMITED", sendEvents, visits(0, 1))
	}
}

func TestAppRoles(t *testing.T) {
	t.Parallel()
	s := startApp(t)
	s.admin.expect("", applyApp, appFile("ab"))
	type call struct {
		needs, path string
		req         proto.Message
	}
	calls := func(app string) []call {
		batch, grain := visits(0, 1), "granary.entity/"+app+"/user/u"
		batch.App = app
		return []call{
			{"publish", sendEvents, batch},
			{"publish", appv1.AppService_Rank_FullMethodName, &appv1.RankRequest{App: app}},
			{"publish", streamEvents, &appv1.StreamEventsRequest{Batch: batch}},
			{"any", appv1.AppService_GetApp_FullMethodName, &appv1.GetAppRequest{App: app}},
			{"read", getFeatures, readVisits(app)},
			{"read", appv1.AppService_GetAppVersion_FullMethodName, &appv1.GetAppVersionRequest{App: app, Version: 1}},
			{"read", appv1.AppService_PreviewEvent_FullMethodName,
				&appv1.PreviewEventRequest{App: app, Event: "visit", Json: "{}"}},
			{"read", appv1.AppService_ExplainDecision_FullMethodName, &appv1.ExplainDecisionRequest{App: app, Id: "0"}},
			{"read", appv1.AppService_GetLists_FullMethodName, &appv1.GetListsRequest{App: app}},
			{"analyst", appv1.AppService_ChangeLists_FullMethodName, &appv1.ChangeListsRequest{App: app}},
			{"read", appv1.AppService_GetListRows_FullMethodName, &appv1.GetListRowsRequest{App: app}},
			{"analyst", appv1.AppService_EditList_FullMethodName, &appv1.EditListRequest{App: app}},
			{"analyst", appv1.AppService_ReplaceList_FullMethodName, &appv1.ReplaceListRequest{App: app}},
			{"read", getMethod, &v1.GetRequest{Grain: grain}},
			{"read", "GrainService/History", &v1.HistoryRequest{Grain: grain}},
			{"read", "GrainService/List", &v1.ListRequest{Kind: "granary.entity", Prefix: app + "/"}},
			{"publish", appv1.CatalogService_RemoveItems_FullMethodName, &appv1.RemoveItemsRequest{App: app}},
			{"publish", appv1.CatalogService_ReportFeed_FullMethodName, &appv1.ReportFeedRequest{App: app}},
			{"publish", appv1.CatalogService_CheckItems_FullMethodName, &appv1.CheckItemsRequest{App: app}},
			{"admin", appv1.AppService_AcceptTraining_FullMethodName, &appv1.AcceptTrainingRequest{App: app}},
			{"admin", appv1.RetractionService_RetractEvents_FullMethodName, &appv1.RetractEventsRequest{App: app}},
			{"admin", appv1.RetractionService_UndoImport_FullMethodName, &appv1.UndoImportRequest{App: app}},
			{"admin", applyApp, appFile(app)},
			{"admin", appv1.AppService_DeleteEntity_FullMethodName,
				&appv1.DeleteEntityRequest{App: app, Entity: "user", Key: "u"}},
			{"admin", "RetentionService/DeleteGrain", &v1.DeleteGrainRequest{Grain: grain}},
			{"admin", appv1.AppService_DeleteApp_FullMethodName, &appv1.DeleteAppRequest{App: app}},
		}
	}
	for _, action := range []string{"publish", "read", "analyst", "admin"} {
		c := s.admin.withToken(s.key("k", action+":app/a"))
		var list appv1.ListAppsResponse
		orPanic(0, c.open(appv1.AppService_ListApps_FullMethodName, noFields).RecvMsg(&list))
		if len(list.Apps) != 1 || list.Apps[0].Name != "a" {
			t.Errorf("%s lists %v", action, &list)
		}
		for _, other := range slices.Concat(calls("ab"), calls("absent")) {
			c.expect(denied, other.path, other.req)
		}
		c.expect(denied, "GrainService/List", &v1.ListRequest{Kind: "granary.entity", Prefix: "a"})
		c.expect(denied, getMethod, &v1.GetRequest{Grain: "account/a/1"})
		forged := event("granary.entity/a/user/u", "Update", "", noFields)
		if c.call(publishPath, &v1.PublishRequest{Events: []*v1.Event{forged}}).code == codes.OK {
			t.Errorf("%s published directly to an entity", action)
		}
		for _, own := range calls("a") {
			allowed := own.needs == action || own.needs == "any" || action == "admin" ||
				own.needs == "read" && action == "analyst"
			if f := c.call(own.path, own.req); allowed == (f.reason == denied) {
				t.Errorf("%s calls %s: %+v", action, own.path, f)
			} else if role := f.metadata["role"]; !allowed && strings.TrimSuffix(role, ":app/a") != own.needs {
				t.Errorf("%s names the role %q", own.path, role)
			}
		}
	}
	s.admin.withToken(s.key("k", "read:granary.entity")).
		expect("", getMethod, &v1.GetRequest{Grain: "granary.entity/ab/user/u"})
	if log := s.logged(); !strings.Contains(log, `app:\"ab\" version:1`) || strings.Contains(log, "confidential") {
		t.Errorf("audit log: %s", log)
	}
}

func TestClientMultiplexesAppCalls(t *testing.T) {
	t.Parallel()
	s, log := startApp(t), &callLog{}
	addr := s.serve(log.install).addr
	dial := func(role string) appv1.AppServiceClient {
		options := orPanic(client.Credentials{CAFile: filepath.Join(s.dir, "ca.crt"), Token: s.key("k", role)}.DialOptions())
		conn := orPanic(client.Dial(addr, options...))
		testkit.Cleanup(t, func() { _ = conn.Close() })
		return appv1.NewAppServiceClient(conn)
	}
	writer, reader := dial("publish:app/a"), dial("read:app/a")
	testkit.Eventually(t, "a write is multiplexed", func() bool {
		orPanic(writer.SendEvents(t.Context(), visits(0, 2)))
		return log.multiplexed.Load()
	})
	testkit.Eventually(t, "a read is multiplexed", func() bool {
		res := orPanic(reader.GetFeatures(t.Context(), readVisits("a")))
		return res.Rows[0].Values[0].GetIntValue() == 2 && log.multiplexed.Load()
	})
	testkit.Eventually(t, "a reader's multiplexed write is denied", func() bool {
		_, err := reader.SendEvents(t.Context(), visits(2, 1))
		return grpcFailure(err).reason == denied && log.multiplexed.Load()
	})
	s.expectVisits(2)
}

// deadlineRecorder is a response whose connection has a write deadline.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (r *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	r.deadline = t
	return nil
}

func TestWaitForAllExtendsTheHTTPDeadline(t *testing.T) {
	t.Parallel()
	s := startApp(t)
	_, mux := start(t, func(o *gateway.Options) { o.Catalog, o.Router, o.Now = s.catalog, s, nil }).gateway.Servers()
	w, began := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}, time.Now()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/apps/a/events/visit?wait=all", reader(`{"user":"u"}`)))
	if w.Code != http.StatusOK || w.deadline.Sub(began) < shardcall.MaxPollTime {
		t.Errorf("%s, with the deadline %v", w.Body, w.deadline)
	}
}

func TestAppMetrics(t *testing.T) {
	t.Parallel()
	s, registry := startApp(t), prometheus.NewRegistry()
	c := s.serve(func(o *gateway.Options) { o.Metrics = registry }).withCertificate(s.dir)
	batch := visits(0, 3)
	batch.Events = append(batch.Events, batch.Events[0], batch.Events[1], `{"id":2,"user":"u","other":1}`)
	c.expect("ID_CONFLICT", sendEvents, batch)
	c.expect("INVALID_EVENT", sendEvents, &appv1.SendEventsRequest{App: "a", Event: "visit", Events: []string{"7"}})
	c.expect("", getFeatures, readVisits("a"))
	c.expect("UNKNOWN_APP", getFeatures, readVisits("absent"))
	page := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	series := slices.DeleteFunc(strings.Split(page.Body.String(), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "granary_app_")
	})
	if !slices.Equal(series, []string{
		`granary_app_events_total{app="a",outcome="accepted"} 3`,
		`granary_app_events_total{app="a",outcome="conflict"} 1`,
		`granary_app_events_total{app="a",outcome="duplicate"} 2`,
		`granary_app_events_total{app="a",outcome="refused"} 1`,
		`granary_app_reads_total{app="a"} 1`,
	}) {
		t.Errorf("got %q", series)
	}
}
