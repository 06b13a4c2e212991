package gateway_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestViewWarnsOfAnAggregateWithoutAWindow(t *testing.T) {
	views, ctx := startViews(t).client(), t.Context()
	const counting = `SELECT key FROM t GROUP BY key HAVING count(*) >= 3`
	for name, query := range map[string]*sqlv1.ContinuousQuery{
		"batched":  {Sql: counting},
		"windowed": {Sql: counting, Window: durationpb.New(time.Minute)},
		"filtered": {Sql: `SELECT key FROM t WHERE (SELECT count(*) FROM json_each(t.data)) > 1`},
	} {
		created := orPanic(views.CreateView(ctx, &sqlv1.CreateViewRequest{View: name, Query: query}))
		shown := orPanic(views.GetView(ctx, &sqlv1.GetViewRequest{View: name}))
		followed := orPanic(orPanic(views.Follow(ctx, &sqlv1.FollowRequest{Query: query})).Recv())
		for i, warnings := range [][]string{created.Warnings, shown.View.Warnings, followed.Warnings} {
			if strings.Contains(strings.Join(warnings, ""), "--window") != (name == "batched") {
				t.Errorf("%s, call %d: got %q", name, i, warnings)
			}
		}
	}
}

func TestViewWarnsOfArithmeticOnATime(t *testing.T) {
	views, ctx := startViews(t).client(), t.Context()
	query := &sqlv1.ContinuousQuery{Sql: `SELECT :window_end - max(time) FROM t`, Window: durationpb.New(time.Minute)}
	created := orPanic(views.CreateView(ctx, &sqlv1.CreateViewRequest{View: "age", Query: query}))
	shown := orPanic(views.GetView(ctx, &sqlv1.GetViewRequest{View: "age"}))
	followed := orPanic(orPanic(views.Follow(ctx, &sqlv1.FollowRequest{Query: query})).Recv())
	for i, warnings := range [][]string{created.Warnings, shown.View.Warnings, followed.Warnings} {
		if len(warnings) != 1 || !strings.Contains(warnings[0], "unixepoch(:window_end) - unixepoch(max(time))") {
			t.Errorf("call %d: got %q", i, warnings)
		}
	}
}

func TestViewWarnsOfAJoinThatMissesLaterRows(t *testing.T) {
	v, ctx := startViews(t), t.Context()
	views := v.client()
	orPanic(pb.NewTopicServiceClient(v.conn).CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "fares"}}))
	const join = `SELECT t.key, f.data FROM t JOIN fares f ON f.key = t.key`
	for name, query := range map[string]*sqlv1.ContinuousQuery{
		"joined":   {Sql: join, Source: "t"},
		"windowed": {Sql: join, Source: "t", Window: durationpb.New(time.Minute)},
	} {
		created := orPanic(views.CreateView(ctx, &sqlv1.CreateViewRequest{View: name, Query: query}))
		shown := orPanic(views.GetView(ctx, &sqlv1.GetViewRequest{View: name}))
		followed := orPanic(orPanic(views.Follow(ctx, &sqlv1.FollowRequest{Query: query})).Recv())
		for i, warnings := range [][]string{created.Warnings, shown.View.Warnings, followed.Warnings} {
			if len(warnings) != 1 || !strings.Contains(warnings[0], "rows of fares that arrive later") {
				t.Errorf("%s, call %d: got %q", name, i, warnings)
			}
		}
	}
}
