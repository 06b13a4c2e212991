package testapp

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// SampleNothing makes an app's trainers look so busy that they sample no event. Call it before the first decision.
func (c *Client) SampleNothing(router routing.Router) {
	c.T.Helper()
	services := apps.New(Catalog(), router, shardcall.SystemClock{})
	a, err := services.Registry.LoadFresh(c.T.Context(), c.App)
	c.check(err)
	for _, l := range a.Active.Labels {
		_, err := services.Grains.CommitToAll(c.T.Context(), &fraudv1.Sampler{Mass: 1e30},
			app.ModelGrain(plan.LabelKey(c.App, l.Id)))
		c.check(err)
	}
	time.Sleep(app.MaxAge) // the node's copies of the samplers expire
}

// Compact seals all history, and waits for its columnar copies.
func Compact(t testing.TB, conn grpc.ClientConnInterface) {
	t.Helper()
	compaction := &v1.CompactStorageRequest{}
	testkit.Eventually(t, "the compaction", func() bool {
		res, err := v1.NewStorageServiceClient(conn).CompactStorage(t.Context(), compaction)
		New(t, conn).check(err)
		compaction.Id = res.Id
		return res.Done
	})
}

// Query returns the rows of a statement, each with its values separated by spaces.
func Query(t testing.TB, conn grpc.ClientConnInterface, statement string) (rows []string) {
	t.Helper()
	res, err := sqlv1.NewSQLServiceClient(conn).Query(t.Context(), &sqlv1.QueryRequest{Sql: statement, MaxRows: 10_000})
	if err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	for _, row := range res.Rows {
		var values []string
		for _, v := range row.Values {
			value := "NULL"
			v.ProtoReflect().Range(func(_ protoreflect.FieldDescriptor, set protoreflect.Value) bool {
				value = set.String()
				return false
			})
			values = append(values, value)
		}
		rows = append(rows, strings.Join(values, " "))
	}
	return rows
}
