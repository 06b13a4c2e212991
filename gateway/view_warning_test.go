package gateway_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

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
