package appload

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	examples "github.com/granary-dev/granary/examples/apps"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// depot has what no template has: lines, timers, and labels of events without an id.
var depot = map[string]string{
	"stock.star": `
def on_line(ctx, event, decision):
    ctx.state["lines"] += 1
`,
	"app.yaml": `app: depot
edition: 2
events:
  order: {fields: {id: string, user: string, items: [{sku: string, count: int}]}, id: id}
  line: {each: order.items}
  idle: {after: order, wait: 1s, per: user}
  forgotten: {after: order, wait: 1d, per: user}
  login: {fields: {user: string}}
  report: {fields: {login: string}}
labels: {takeover: {of: login, by: report.login}}
entities:
  user: {key: user, features: {units: {sum: line.count}, idle: {count: idle}, takeovers: {count: takeover}}}
decide: {login: {rules: [{name: known, when: user.takeovers > 0, then: decline}]}}
actors: {stock: {file: stock.star, state: {lines: 0}, events: {line: sku}}}
`}

// endpoints matches that section of an app file. A node refuses URLs that its operator has not allowed.
var endpoints = regexp.MustCompile(`(?m)^endpoints:.*\n( .*\n)*`)

func apply(t *testing.T, c *testapp.Client, files map[string]string) *appv1.Spec {
	t.Helper()
	request := &appv1.ApplyAppRequest{Source: endpoints.ReplaceAllString(files["app.yaml"], ""),
		Scripts: map[string]string{}}
	for name, text := range files {
		if strings.HasSuffix(name, ".star") {
			request.Scripts[name] = text
		}
	}
	applied, err := c.ApplyApp(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	c.App = applied.App
	return c.AwaitBackfill().Active.Spec
}

// callEach sends events as single calls, few enough at a time that labels find answered events.
func callEach(t *testing.T, f *Feed, conn grpc.ClientConnInterface, overHTTP *HTTP, events int) *driver.Report {
	t.Helper()
	f.o.Deadline, f.o.HTTP = patient, overHTTP
	w := f.Driver()
	w.Next = (&limited{f, events}).Next
	r, err := driver.Run(t.Context(), w, driver.Options{Conns: []grpc.ClientConnInterface{conn}, Callers: 16,
		Drain: patient}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Each part of an app must get work, or be named as left out.
func TestTemplatesGetRealWork(t *testing.T) {
	t.Parallel()
	apps := map[string]map[string]string{"depot": depot}
	for _, name := range examples.Names() {
		apps[name] = examples.Template(name)
	}
	for name, files := range apps {
		t.Run(name, func(t *testing.T) {
			server, c := testapp.Serve(t)
			s := apply(t, c, files)
			f, err := NewFeed(s, Options{Run: 1, Keys: 200, Verify: 20, Absent: 0.02})
			if len(s.Events) == 0 {
				if err == nil || !strings.Contains(err.Error(), "granary load run actors") {
					t.Errorf("an app without events: %v", err)
				}
				return
			}
			if err == nil {
				err = f.LoadCatalogues(t.Context(), server.Conn)
			}
			if err != nil {
				t.Fatal(err)
			}
			w := work{T: t, feed: f, client: c, conn: server.Conn}
			w.send(1200)
			w.checkModels()
			w.Traffic = f.TakeTraffic()
			w.checkEvents()
			w.checkLabels()
			w.checkActors()
			if r := verify(t, f, server.Conn, time.Minute); r.Wrong > 0 {
				t.Errorf("got %+v", r)
			}
		})
	}
}

// work compares what a run did to an app with the app's file.
type work struct {
	*testing.T
	*Traffic
	feed   *Feed
	client *testapp.Client
	conn   grpc.ClientConnInterface
}

func (w *work) send(events int) {
	if r := callEach(w.T, w.feed, w.conn, nil, events); r.Acknowledged != uint64(events) {
		w.Fatalf("%d of %d events were acknowledged: %s", r.Acknowledged, events, r.FirstRefusal)
	}
}

func (w *work) stats() *appv1.GetAppStatsResponse {
	stats, err := w.client.GetAppStats(w.Context(), &appv1.GetAppStatsRequest{App: w.client.App})
	if err != nil {
		w.Fatal(err)
	}
	return stats
}

func (w *work) leftOut(part, name string) bool {
	return slices.ContainsFunc(w.LeftOut, func(text string) bool { return strings.HasPrefix(text, part+" "+name+":") })
}

func (w *work) checkModels() {
	for _, model := range w.feed.spec.Models {
		// More labels spare a longer run.
		spec.Find(w.feed.types, spec.LabelEvent(model.Label)).weight += 200
		w.feed.weights += 200
		w.send(500)
		testkit.Eventually(w, "a training of "+model.Name, func() bool {
			return slices.ContainsFunc(w.stats().Models, func(m *appv1.ModelStats) bool {
				return m.Model == model.Name && m.Trainer.GetTrainings() > 0
			})
		})
	}
}

func (w *work) checkEvents() {
	s := w.feed.spec
	for _, e := range s.Events {
		if e.Implicit || e.ShownBy != "" || e.Timer != nil && w.leftOut("timer", e.Name) {
			continue
		}
		table := strings.ReplaceAll(s.App, "-", "_") + "_" + e.Name
		testkit.Eventually(w, "a row in "+table, func() bool {
			return testapp.Query(w, w.conn, "SELECT count(*) FROM "+table)[0] != "0"
		})
		if e.Replaces && w.Catalogue == 0 {
			w.Errorf("the catalogue %s was not loaded", e.Name)
		}
	}
	if len(s.Rank) > 0 && w.EmptyLists > w.Lists/5 {
		w.Errorf("%d of %d lists were empty", w.EmptyLists, w.Lists)
	}
	for _, source := range s.Sources {
		if !w.leftOut("source", source.Name) {
			w.Errorf("the source %s is not in %q", source.Name, w.LeftOut)
		}
	}
	for _, list := range s.Lists {
		if !w.leftOut("list", list.Name) {
			w.Errorf("the list %s is not in %q", list.Name, w.LeftOut)
		}
	}
}

func (w *work) checkLabels() {
	for _, label := range w.feed.spec.Labels {
		for _, source := range label.Sources {
			// The cluster makes the events of timers, and checkEvents finds their rows.
			if w.Events[source.Event] == 0 && spec.Find(w.feed.spec.Events, source.Event).GetTimer() == nil {
				w.Errorf("no %s event gave the label %s", source.Event, label.Name)
			}
		}
	}
	for _, t := range w.feed.types {
		for _, c := range t.claims {
			if c.of.aliases.added == 0 {
				w.Errorf("no %s event gave an alias", t.Name)
			}
		}
	}
	testkit.SucceedsSoon(w, func() error {
		var unmatched uint64
		for _, count := range w.stats().UnmatchedLabels {
			unmatched += uint64(count.Count)
		}
		if max(unmatched, w.Unmatched) > w.References/20 {
			return fmt.Errorf("of %d labels, %d are unmatched by the cluster's count and %d by the run's",
				w.References, unmatched, w.Unmatched)
		}
		return nil
	})
}

func (w *work) checkActors() {
	for _, actor := range w.feed.spec.Actors {
		if len(actor.Methods) > 0 && !w.leftOut("actor", actor.Name) {
			w.Errorf("the methods of %s are not in %q", actor.Name, w.LeftOut)
		}
		if len(actor.Events) == 0 {
			continue
		}
		testkit.Eventually(w, "a call of an actor "+actor.Name+" with a key of the run", func() bool {
			for n := range 20 {
				key := fmt.Sprint(w.feed.unique(appv1.Type_TYPE_STRING, int64(n)))
				got, _ := w.client.Actors.GetActor(w.Context(), &appv1.GetActorRequest{App: w.client.App, Actor: actor.Name,
					Key: key})
				if got.GetExists() {
					return true
				}
			}
			return false
		})
	}
}

// The conditions of these labels need certain texts and amounts.
func TestLabelEventsMeetTheirConditions(t *testing.T) {
	s, _ := spec.Parse(examples.Source("stripe"))
	f, err := NewFeed(s, Options{Keys: 10, Mix: map[string]int{"update": 1, "report": 1}})
	if err != nil {
		t.Fatal(err)
	}
	met := map[string]int{}
	for range 2000 {
		e, _ := f.Next()
		f.prepare(e)
		for _, label := range s.Labels {
			source := label.Sources[1]
			if source.Event != e.kind.Name {
				continue
			}
			where, _ := rule.NewExpression(source.Where, spec.FieldVariables(e.kind.EventSpec))
			if where.Evaluate(e.row) == true {
				met[label.Name]++
			}
		}
	}
	if len(met) != 7 {
		t.Errorf("the conditions were met %v times", met)
	}
	traffic := f.TakeTraffic()
	if text := strings.Join(traffic.LeftOut, "\n"); len(traffic.Events) != 2 ||
		!strings.Contains(text, "event charge: none") || !strings.Contains(text, "labels: 2000 of 2000 named no event") {
		t.Errorf("a mix without charges: %+v", traffic)
	}
}

const decided = `{app: bank, edition: 2, events: {pay: {fields: {user: string}}},
  entities: {user: {key: user, features: {n: {count: pay}}}},
  decide: {pay: {rules: [{name: many, when: user.n > 5, then: decline}]}}}`

// degrading makes every decision of a connection degraded and incomplete.
type degrading struct{ grpc.ClientConnInterface }

func degrade(r *appv1.SendEventsResponse) {
	for _, d := range r.GetDecisions() {
		d.Unavailable, d.Row.Incomplete = []string{"user"}, []uint32{0}
	}
}

func (c degrading) Invoke(ctx context.Context, method string, req, res any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, req, res, options...)
	sent, _ := res.(*appv1.SendEventsResponse)
	degrade(sent)
	return err
}

func TestDegradedDecisionsAreCounted(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	s := apply(t, c, map[string]string{"app.yaml": decided})
	stream := faulty{server.Conn, func(m any) error {
		if r, ok := m.(*appv1.StreamEventsResponse); ok {
			degrade(r.Result)
		}
		return nil
	}}
	fake := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"accepted":1,"outcome":"approve","unavailable":["user"],"incomplete":["user.n"]}`)
	}))
	defer fake.Close()
	overHTTP := func(address string) func(*Feed) *driver.Report {
		return func(f *Feed) *driver.Report {
			h := NewHTTP([]string{address}, 16)
			defer h.Close()
			return callEach(t, f, nil, h, 50)
		}
	}
	for i, c := range []struct {
		name     string
		run      func(*Feed) *driver.Report
		degraded uint64
	}{
		{"streams", func(f *Feed) *driver.Report { return send(t, f, stream, 50) }, 50},
		{"single calls", func(f *Feed) *driver.Report { return callEach(t, f, degrading{server.Conn}, nil, 50) }, 50},
		{"HTTP", overHTTP(fake.Listener.Addr().String()), 50},
		{"HTTP to a node", overHTTP(server.Addr()), 0},
	} {
		f, err := NewFeed(s, Options{Run: uint32(i), Keys: 10})
		if err != nil {
			t.Fatal(err)
		}
		load, got := c.run(f), f.TakeTraffic()
		if load.Acknowledged != 50 || got.Decisions != 50 || got.Degraded != c.degraded || got.Incomplete != c.degraded ||
			got.Unavailable["user"] != c.degraded {
			t.Errorf("%s: %d acknowledged, with %+v", c.name, load.Acknowledged, got)
		}
	}

	s.App = "absent"
	f, _ := NewFeed(s, Options{Keys: 10})
	if load := overHTTP(server.Addr())(f); load.Refusals["NotFound UNKNOWN_APP"] != 50 {
		t.Errorf("refusals over HTTP: %v", load.Refusals)
	}
}
