package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/dataset/export"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/persistence/archive"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const logins = `
app: pay
events:
  login: {fields: {visitor: string, user: string, email: string}}
entities:
  visitor: {key: visitor, features: {email: {last: login.email}}}
  user: {key: user, features: {n: {count: login}}}
decide:
  login: {rules: [{name: often, when: user.n > 100, then: decline}]}
`

func TestSyncedCopyFollowsAnErasure(t *testing.T) {
	s := serve(t, logins)
	for _, user := range []string{"ada", "bob"} {
		s.app.Send("login", fmt.Sprintf(`{"visitor":"family","user":%q,"email":"%s@example.com"}`, user, user))
	}
	before := time.Now().UnixMicro()
	client := sqlv1.NewSyncServiceClient(s.server.Conn)
	sync := &export.Sync{Store: archive.NewDir(vfs.NewMem(), "lake"), Table: "pay_login_decisions", Client: client,
		Progress: func(string, int64) {}}
	sync.ActiveSpec = func(context.Context, string) (*appv1.Spec, error) {
		declared, _, err := spec.CheckWith(logins, nil, nil)
		return declared, err
	}
	sync.Query = func(ctx context.Context, statement string, add func(*sqlv1.Row) error) error {
		res, err := sqlv1.NewSQLServiceClient(s.server.Conn).Query(ctx, &sqlv1.QueryRequest{Sql: statement})
		for _, row := range res.GetRows() {
			must(0, add(row))
		}
		return err
	}
	must(sync.Run(t.Context()))

	s.erase("user", "ada", true)
	if report := must(sync.Run(t.Context())); report.RemovedRows != 1 || report.Rows != 1 || report.ExpiredRows != 0 {
		t.Errorf("got %+v, want the login on the shared computer removed", report)
	}
	idOf := func(text string) string { return fmt.Sprintf("%d/0/#%016x", before, app.ErasedTextHash(text)) }
	removed := must(client.FindRemovedRows(t.Context(), &sqlv1.FindRemovedRowsRequest{Table: sync.Table, OnlyErased: true,
		Rows: []string{idOf("ada@example.com"), idOf("bob@example.com"), idOf("family")}})).Rows
	if len(removed) != 1 || removed[0] != idOf("ada@example.com") {
		t.Errorf("got %q, want only the hash of her address", removed)
	}
}
