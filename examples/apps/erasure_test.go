package apps_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/examples/apps"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const erased, bystander = "adelheid", "bertram"

// webhook returns a step that delivers one of Stripe's events, with an address that no field reads.
func webhook(kind, members string) string {
	return fmt.Sprintf(`stripe {"id":"WHO-%s","type":%[1]q,"livemode":true,"data":{"object":{"email":"WHO@mail",%s}}}`,
		kind, members)
}

// lives has the entity of each template's people, and the steps of one person. Each key, id and address has WHO.
var lives = map[string]struct {
	entity string
	steps  []string
}{
	"card-fraud": {"card", []string{
		`payment {"id":"WHO-1","card":"WHO","shop":"s","device":"d","cents":5,"email":"WHO@mail"}`,
		`chargeback {"payment":"WHO-1","card":"WHO","email":"WHO@mail"}`,
	}},
	"takeover": {"user", []string{
		`login {"id":"WHO-1","user":"WHO","ip":"192.0.2.7","device":"WHO-phone","password_ok":true}`,
		`report {"login":"WHO-1","was_me":false,"email":"WHO@mail"}`,
	}},
	"stripe": {"customer", []string{
		webhook("charge.succeeded", `"id":"WHO-1","customer":"WHO","currency":"eur","amount":5,"captured":true,`+sharedCard),
		webhook("charge.dispute.created", `"charge":"WHO-1","reason":"fraudulent"`),
		webhook("charge.dispute.funds_withdrawn", `"id":"WHO-d","charge":"WHO-1","currency":"eur","amount":5`),
		webhook("charge.failed", `"id":"WHO-2","customer":"WHO","currency":"eur","amount":5,`+sharedCard), // is reviewed
	}},
	"stripe-checkout": {"customer", []string{
		`payment {"id":"WHO-1","customer":"WHO","card":"c","device":"d","cents":5,"email":"WHO@mail"}`,
		`payment {"id":"WHO-2","customer":"WHO","card":"c","device":"d","cents":5}`,
		webhook("charge.succeeded", `"id":"WHO-charge","metadata":{"attempt":"WHO-1"}`),
		webhook("charge.failed", `"metadata":{"attempt":"WHO-2"}`),
		webhook("charge.dispute.created", `"charge":"WHO-charge","reason":"fraudulent"`),
	}},
	"store": {"user", []string{
		`catalog {"item":"tee","category":"tops","price":20,"stock":5}`,
		`catalog {"item":"cap","category":"hats","price":10,"stock":5}`,
		`view {"visitor":"WHO-phone","item":"cap"}`,
		`home {"id":"WHO-list","visitor":"WHO-phone","email":"WHO@mail"}`,
		`click {"list":"WHO-list","visitor":"WHO-phone","item":"tee","email":"WHO@mail"}`,
		`login {"visitor":"WHO-phone","user":"WHO"}`,
		`similar {"id":"WHO-similar","visitor":"WHO-phone","user":"WHO","page":"cap","email":"WHO@mail"}`,
		`similar_click {"list":"WHO-similar","visitor":"WHO-phone","item":"tee"}`,
		`cart {"id":"WHO-cart","visitor":"WHO-laptop","user":"WHO","contents":["cap"],"email":"WHO@mail"}`,
		`cart_click {"list":"WHO-cart","visitor":"WHO-laptop","item":"tee"}`,
		`ban {"visitor":"WHO-phone","user":"WHO","item":"cap"}`,
		`order {"id":"WHO-1","visitor":"WHO-laptop","user":"WHO","items":["tee","cap"],"cents":30}`,
		`order {"id":"WHO-2","user":"WHO","items":["tee"],"cents":20}`,
		`refund {"id":"WHO-r","order":"WHO-1","cents":10,"email":"WHO@mail"}`,
	}},
}

const sharedCard = `"payment_method_details":{"card":{"fingerprint":"c"}}`

func (s *server) live(who string, steps []string) {
	for _, step := range steps {
		switch event, body, _ := strings.Cut(strings.ReplaceAll(step, "WHO", who), " "); event {
		case "stripe":
			must(appv1.NewSourceServiceClient(s.conn).SendToSource(s.Context(),
				&appv1.SendToSourceRequest{App: s.app.App, Source: event, Body: []byte(body)}))
		case "home", "similar", "cart":
			must(s.app.Rank(s.Context(), &appv1.RankRequest{App: s.app.App, Event: event, Json: body, Fresh: true}))
		default:
			s.app.Send(event, body)
		}
		time.Sleep(time.Second)
	}
}

// searchTables returns the name of a table for each of its rows with a text.
func (s *server) searchTables(text string) (found []string) {
	listed := must(sqlv1.NewSQLServiceClient(s.conn).ListTables(s.Context(), &sqlv1.ListTablesRequest{}))
	for _, table := range listed.Tables {
		for _, row := range testapp.Query(s, s.conn, fmt.Sprintf("SELECT * FROM %q", table.Name)) {
			if strings.Contains(row, text) {
				found = append(found, table.Name)
			}
		}
	}
	return found
}

// searchGrains describes the states and records of any kind that have a text, except for the samples of some entities.
func (s *server) searchGrains(text string, countedBy []string) (found []string) {
	cluster := &scan.Cluster{Catalog: testapp.Catalog(), Router: s.node.Router(), Now: s.now}
	for _, kind := range cluster.Catalog.Kinds() {
		for _, source := range []scan.Source{scan.States, scan.Events} {
			for rows, err := range cluster.Scan(s.Context(), scan.Request{Source: source, Name: kind.Name, Details: true}) {
				for _, r := range must(rows, err) {
					_, entity, _ := plan.SplitKey(string(r.Key))
					isSample := source == scan.Events && r.Type != app.EventType && slices.Contains(countedBy, entity)
					all := slices.Concat(r.Key, r.Data, r.Value, r.Reply, r.Reason, r.ID, r.Source, r.Grain)
					if !isSample && strings.Contains(string(all), text) {
						found = append(found, fmt.Sprintf("%s/%s %s", kind.Name, r.Key, r.Type))
					}
				}
			}
		}
	}
	return found
}

func TestErasingAPerson(t *testing.T) {
	for _, name := range apps.Names() {
		if name == "wallet" || name == "checkout" { // deleting an entity leaves the states of actors
			continue
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { erasePerson(t, name) })
		})
	}
}

func erasePerson(t *testing.T, template string) {
	s, life := serve(t, template), lives[template]
	s.live(erased, life.steps)
	s.live(bystander, life.steps)
	others := s.searchTables(bystander)
	if len(others) == 0 || len(s.searchGrains(erased, nil)) == 0 {
		t.Fatal("the search finds nothing before the deletion")
	}
	res := must(s.app.DeleteEntity(t.Context(),
		&appv1.DeleteEntityRequest{App: s.app.App, Entity: life.entity, Key: erased, WithOwners: true}))
	time.Sleep(time.Second)
	if !res.Existed || res.Remaining != nil {
		t.Errorf("got %v", res)
	}
	left := slices.DeleteFunc(s.searchGrains(erased, res.CountedBy), isBookkeeping)
	left = slices.Concat(left, s.searchTables(erased), s.searchGrains(erased+"@", nil))
	if len(left) > 0 {
		t.Errorf("after %v, the person remains in\n%s", res, strings.Join(left, "\n"))
	}
	if after := s.searchTables(bystander); !slices.Equal(after, others) {
		t.Errorf("another person had rows in %v, and now in %v", others, after)
	}
	s.expireBookkeeping()
	if left := s.searchGrains(erased, res.CountedBy); len(left) > 0 {
		t.Errorf("after %v, the person remains in\n%s", retention.BookkeepingAge, strings.Join(left, "\n"))
	}
}

func isBookkeeping(grain string) bool {
	kind, _, _ := strings.Cut(grain, "/")
	return slices.Contains(app.BookkeepingKinds, kind)
}

func (s *server) expireBookkeeping() {
	s.compact()
	s.ahead.Add(int64(retention.BookkeepingAge + time.Hour))
	must(v1.NewRetentionServiceClient(s.conn).ResumeRetention(s.Context(), &v1.ResumeRetentionRequest{}))
	s.compact()
	s.compact()
}

func (s *server) compact() {
	for res := (&v1.CompactStorageResponse{}); !res.Done; time.Sleep(time.Second) {
		res = must(v1.NewStorageServiceClient(s.conn).CompactStorage(s.Context(), &v1.CompactStorageRequest{Id: res.Id}))
	}
}

func TestErasureSparesACookieWhoseOtherLoginHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, login := serve(t, "store"), []string{`login {"visitor":"family","user":"WHO"}`}
		policy := &retention.Policy{App: s.app.App, MaxAge: durationpb.New(time.Minute)}
		must(v1.NewRetentionServiceClient(s.conn).SetPolicy(t.Context(), &v1.SetPolicyRequest{Policy: policy}))
		s.live(bystander, login)
		s.compact()
		time.Sleep(2 * time.Minute)
		s.compact()
		s.compact()
		s.live(erased, login)
		if rows := testapp.Query(s, s.conn, "SELECT user FROM store_login"); len(rows) != 1 {
			t.Fatalf("retention has left the logins %v", rows)
		}
		res := must(s.app.DeleteEntity(t.Context(),
			&appv1.DeleteEntityRequest{App: s.app.App, Entity: "user", Key: erased, WithOwners: true}))
		if res.Owners != nil || len(res.Remaining) != 1 {
			t.Errorf("got %v", res)
		}
	})
}
