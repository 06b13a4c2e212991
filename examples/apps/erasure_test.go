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
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/people"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const erased, bystander = "adelheid", "bertram"

func (s *server) live(who string, life people.Life) {
	for step := range life.Steps {
		if err := life.Step(s.Context(), s.conn, s.app.App, who, step); err != nil {
			s.Fatalf("%s: %v", life.Steps[step], err)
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

// searchGrains describes the states and records of any kind that have a text.
func (s *server) searchGrains(text string) (found []string) {
	cluster := &scan.Cluster{Catalog: testapp.Catalog(), Router: s.node.Router(), Now: s.now}
	for _, kind := range cluster.Catalog.Kinds() {
		for _, source := range []scan.Source{scan.States, scan.Events} {
			for rows, err := range cluster.Scan(s.Context(), scan.Request{Source: source, Name: kind.Name, Details: true}) {
				for _, r := range must(rows, err) {
					all := slices.Concat(r.Key, r.Data, r.Value, r.Reply, r.Reason, r.ID, r.Source, r.Grain)
					if strings.Contains(string(all), text) {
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
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { erasePerson(t, name) })
		})
	}
}

func erasePerson(t *testing.T, template string) {
	s, life := serve(t, template), people.Lives[template]
	s.live(erased, life)
	s.live(bystander, life)
	others := s.searchTables(bystander)
	if len(others) == 0 || len(s.searchGrains(erased)) == 0 {
		t.Fatal("the search finds nothing before the deletion")
	}
	if err := life.Erase(t.Context(), s.conn, s.app.App, erased); err != nil {
		t.Fatal(err)
	}
	if left := slices.Concat(s.searchGrains(erased), s.searchTables(erased)); len(left) > 0 {
		t.Errorf("the person remains in\n%s", strings.Join(left, "\n"))
	}
	if after := s.searchTables(bystander); !slices.Equal(after, others) {
		t.Errorf("another person had rows in %v, and now in %v", others, after)
	}
}

func (s *server) compact() {
	for res := (&v1.CompactStorageResponse{}); !res.Done; time.Sleep(time.Second) {
		res = must(v1.NewStorageServiceClient(s.conn).CompactStorage(s.Context(), &v1.CompactStorageRequest{Id: res.Id}))
	}
}

func TestErasureSparesACookieWhoseOtherLoginHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, login := serve(t, "store"), people.Life{Steps: []string{`login {"visitor":"family","user":"WHO"}`}}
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
		if res.Owners != nil || res.Erased["login"] != 1 {
			t.Errorf("got %v", res)
		}
	})
}
