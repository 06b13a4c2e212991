package gateway_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// awaitProblem waits until status lists a condition for exactly the given subjects.
func (q *queues) awaitProblem(condition, subjects string) (status *granaryv1.StatusResponse) {
	q.Helper()
	testkit.Eventually(q, condition+" of "+subjects, func() bool {
		status = orPanic(granaryv1.NewClusterServiceClient(q.conn).Status(q.Context(), &granaryv1.StatusRequest{}))
		var got []string
		for _, w := range status.Warnings {
			if w.Condition == condition {
				got = append(got, w.Subject)
			}
		}
		return strings.Join(got, " ") == subjects
	})
	return status
}

func TestStatusReportsAFailingView(t *testing.T) {
	n := startViews(t)
	n.want("", n.create("fine", &sqlv1.ContinuousQuery{Sql: `SELECT data FROM t`}))
	n.want("", n.create("broken", &sqlv1.ContinuousQuery{Sql: `SELECT json_extract('{}', data) FROM t`}))
	n.publish("secret")
	status := n.awaitProblem("view_failing", "broken")
	if !strings.Contains(status.Sentence, "view failing") || strings.Contains(status.String(), "secret") {
		t.Errorf("got %v", status)
	}
	orPanic(n.client().DeleteView(t.Context(), &sqlv1.DeleteViewRequest{View: "broken"}))
	n.awaitProblem("view_failing", "")
}

func TestStatusReportsALaggingSubscription(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	q.stop()
	var behind atomic.Int64
	behind.Store(int64(11 * time.Minute))
	q.options.DataDir = "earlier"
	q.options.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
	q.start()
	orPanic(q.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}}))
	q.want("", q.subscribe(&pb.Subscription{}))
	q.want("", q.subscribe(&pb.Subscription{Name: "other-key", Filter: `key == "b"`}))
	q.publish("a1")
	behind.Store(0)
	q.awaitProblem("subscription_lagging", "s")
	q.want("", q.ack(q.expect("c", "a1")))
	q.awaitProblem("subscription_lagging", "")
}
