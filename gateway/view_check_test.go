package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestMisleadingQueriesAreRefused(t *testing.T) {
	n, ctx := startViews(t), t.Context()
	orPanic(n.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "fares"}}))
	const counting = `SELECT key FROM t GROUP BY key HAVING count(*) >= 3`
	const join = `SELECT t.key, f.data FROM t JOIN fares f ON f.key = t.key`
	windowedJoin := perMinute(join, 0)
	windowedJoin.Source = "t"
	for i, c := range []struct {
		query   *sqlv1.ContinuousQuery
		refusal string
	}{
		{&sqlv1.ContinuousQuery{Sql: counting}, "--window"},
		{&sqlv1.ContinuousQuery{Sql: join, Source: "t"}, "rows of fares that arrive later"},
		{windowedJoin, "rows of fares that arrive later"},
		{&sqlv1.ContinuousQuery{Sql: `SELECT key FROM t JOIN loop USING (key)`}, "use LEFT JOIN"},
		{&sqlv1.ContinuousQuery{Sql: `SELECT key FROM t LEFT JOIN loop USING (key)`}, "<nil>"},
		{&sqlv1.ContinuousQuery{Sql: `SELECT key FROM t WHERE (SELECT count(*) FROM json_each(t.data)) > 1`}, "<nil>"},
		{perMinute(counting, 0), "<nil>"},
		{perMinute(`SELECT :window_end - max(time) FROM t`, 0), "unixepoch(:window_end) - unixepoch(max(time))"},
	} {
		_, followed := orPanic(n.client().Follow(ctx, &sqlv1.FollowRequest{Query: c.query})).Recv()
		for _, err := range []error{n.create(fmt.Sprint("v", i), c.query), followed} {
			if !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%v: got %v, want %q", c.query, err, c.refusal)
			}
		}
	}
}

func TestStoredViewThatIsNowRefusedKeepsRunning(t *testing.T) {
	n, ctx := startViews(t), t.Context()
	n.want("", n.create("model", &sqlv1.ContinuousQuery{Sql: `SELECT key FROM t`}))
	b := broker.New(n.options.Catalog, n.process.Node().Router(), shardcall.SystemClock{})
	d := orPanic(b.View(ctx, "model"))
	d.Name, d.Query.Sql = "stored", `SELECT count(*) / count(*) AS n FROM t`
	orPanic(b.CreateView(ctx, d))
	n.publish("a")
	n.wantRows("stored", ` {"n":1}`)
	if v := n.await("stored", func(*sqlv1.View) bool { return true }); !strings.Contains(v.String(), "--window") {
		t.Errorf("got no warning in %v", v)
	}
}

func TestFilterNeedsTheRoleForAnExistingDeadLetterTopic(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect("", pb.TopicService_CreateTopic_FullMethodName,
		&pb.CreateTopicRequest{Topic: &pb.Topic{Name: "taken.dead"}})
	owner := s.admin.withCertificate("").withToken(s.key("k", "admin:stream/fraud.alerts"))
	for name, reason := range map[string]string{"taken": denied, "free": ""} {
		owner.expect(reason, pb.SubscriptionService_CreateSubscription_FullMethodName, &pb.CreateSubscriptionRequest{
			Subscription: &pb.Subscription{Name: name, Stream: "fraud.alerts", Filter: "data.x"}})
	}
}
