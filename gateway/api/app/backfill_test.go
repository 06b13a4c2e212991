package app_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const (
	visits = `
app: visits
events: {visit: {fields: {user: string}, store: all}}
entities:
  user: {key: user, features: {n: {count: visit}}}
`
	// visitedPages declares two fields that the first version did not know.
	visitedPages = `
app: visits
events: {visit: {fields: {user: string, page: string, ms: int}}}
entities:
  user: {key: user, features: {n: {count: visit}, ms: {sum: visit.ms}}}
  page: {key: page, features: {n: {count: visit}, users: {distinct: visit.user, over: 1d}}}
`
)

func visit(user int, page string) string {
	return fmt.Sprintf(`{"user":"u%d","page":%q,"ms":3}`, user, page)
}

func sealHistory(t *testing.T, conn grpc.ClientConnInterface) {
	t.Helper()
	res := &v1.CompactStorageResponse{}
	testkit.Eventually(t, "the compaction", func() bool {
		var err error
		res, err = v1.NewStorageServiceClient(conn).CompactStorage(t.Context(), &v1.CompactStorageRequest{Id: res.Id})
		if err != nil {
			t.Fatal(err)
		}
		return res.Done
	})
}

func TestBackfillOfSealedHistoryUnderLoad(t *testing.T) {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(visits)
	const users = 20
	round := make([]string, users)
	for i := range round {
		round[i] = visit(i, "home")
	}
	c.Send("visit", round...)
	sealHistory(t, s.Conn)

	applied, rounds := make(chan error, 1), int64(1)
	go func() {
		_, err := c.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: visitedPages})
		applied <- err
	}()
	testkit.Eventually(t, "the new version", func() bool {
		c.Send("visit", round...)
		rounds++
		res, err := c.GetFeatures(t.Context(), &appv1.GetFeaturesRequest{App: c.App, Entity: "user", Keys: []string{"u0"}})
		return err == nil && res.Version == 2
	})
	equal(t, <-applied, nil)
	equal(t, c.AwaitBackfill().Incomplete, []string(nil))
	equal(t, c.Features("page", "home", time.Time{}), map[string]any{"n": rounds * users, "users": int64(users)})
	for i := range users {
		equal(t, c.Features("user", fmt.Sprint("u", i), time.Time{}), map[string]any{"n": rounds, "ms": 3 * rounds})
	}
}

func TestBackfillReportsExpiredHistory(t *testing.T) {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(visits)
	c.Send("visit", visit(1, "home"))
	sealHistory(t, s.Conn)
	_, err := v1.NewRetentionServiceClient(s.Conn).SetPolicy(t.Context(), &v1.SetPolicyRequest{
		Policy: &v1.RetentionPolicy{Kind: "granary.entity", ExpireBefore: timestamppb.Now()}})
	equal(t, err, nil)
	sealHistory(t, s.Conn)
	c.Send("visit", visit(1, "home"))
	c.Apply(visitedPages)
	equal(t, c.AwaitBackfill().Incomplete, []string{"user.ms", "page.n", "page.users"})
	equal(t, c.Features("user", "u1", time.Time{}), map[string]any{"n": int64(2), "ms": int64(3)})
}

func TestBothWaysToDeleteAnEntity(t *testing.T) {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(visitedPages)
	c.Send("visit", visit(1, "a"), visit(1, "b"), visit(1, "c"))
	res, err := c.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "visits", Entity: "page", Key: "a"})
	equal(t, []any{res.GetExisted(), err}, []any{true, nil})
	deleted, err := v1.NewRetentionServiceClient(s.Conn).DeleteGrain(t.Context(),
		&v1.DeleteGrainRequest{Grain: "granary.entity/visits/page/b"})
	equal(t, []any{deleted.GetRecords(), err}, []any{uint64(1), nil})
	sealHistory(t, s.Conn)

	c.Apply(strings.Replace(visitedPages, "users:", "ms: {sum: visit.ms}, users:", 1))
	c.AwaitBackfill()
	for page, want := range map[string]any{"a": int64(0), "b": int64(0), "c": int64(3)} {
		equal(t, c.Features("page", page, time.Time{})["ms"], want)
	}
}
