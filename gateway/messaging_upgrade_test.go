package gateway_test

import (
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestTopicsKeepTheirNamesWhenAKindDeclaresThem(t *testing.T) {
	n := startViews(t)
	declare := func() {
		n.want("", errorOnly(n.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}})))
		n.want("", n.create("late.view", &sqlv1.ContinuousQuery{Sql: "SELECT key FROM t"}))
		n.want("", n.subscribe(&pb.Subscription{Name: "retries", MaxAttempts: 1, DeadLetterTopic: "late.dead"}))
	}
	declare()
	// This topic only shares a table name with a stream.
	n.want("", n.create("late_copy", &sqlv1.ContinuousQuery{Sql: "SELECT key FROM late_view"}))
	n.want("", n.create("last", &sqlv1.ContinuousQuery{Sql: "SELECT key FROM late_copy"}))
	n.publish("a")
	n.stop()

	late := loopKind
	late.Name, late.Streams = "late", []string{"t", "late.view", "late.dead", "late.copy", "late.free"}
	n.options.Catalog = orPanic(grains.NewCatalog(append(queue.Kinds(), loopKind.MustDefine(), late.MustDefine())...))
	n.start()
	declare()
	n.publish("b")
	n.expect("c", "a b")
	for _, view := range []string{"late.view", "last"} {
		if rows := n.rows(view, 2); len(rows) != 2 {
			t.Errorf("%s has %q", view, rows)
		}
	}
	for table, want := range map[string]int64{`"topic:t"`: 2, `"stream:t"`: 0} {
		res := orPanic(sqlv1.NewSQLServiceClient(n.conn).Query(t.Context(),
			&sqlv1.QueryRequest{Sql: "SELECT count(*) FROM " + table}))
		if got := res.Rows[0].Values[0].GetInteger(); got != want {
			t.Errorf("%s has %d rows, want %d", table, got, want)
		}
	}
	n.want(queue.NameTaken,
		errorOnly(n.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "late.free"}})))
}
