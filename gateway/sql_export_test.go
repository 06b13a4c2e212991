package gateway_test

import (
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/gateway"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func TestTrainingExportReportsItsSteps(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: "app: a" + labelledApp})
	s.admin.expect("", sendEvents, visits(0, 10))
	res := orPanic(sqlv1.NewSQLServiceClient(s.admin.conn).Query(t.Context(),
		&sqlv1.QueryRequest{Sql: "SELECT * FROM a_visit_features"}))
	if len(res.Rows) != 10 || res.Stats.Steps <= res.Stats.RowsScanned {
		t.Errorf("got %d rows with %v, want steps beyond the scan", len(res.Rows), res.Stats)
	}
}

func TestTrainingExportHasItsOwnTimeLimit(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	orPanic(appv1.NewAppServiceClient(s.admin.conn).ApplyApp(t.Context(), &appv1.ApplyAppRequest{
		Source: "{app: a, events: {e: {fields: {k: string}}}, entities: {k: {key: k, features: {n: {count: e}}}}}"}))
	const limit, training = 2 * time.Second, " WHERE NOT EXISTS (SELECT 1 FROM a_e_features)"
	c := s.serve(func(o *gateway.Options) {
		o.Limits.SQLQueries, o.Limits.SQLTimeout, o.Limits.HistoryTimeout = 1, limit, time.Hour
	}).withCertificate(s.dir)
	// The short limit applies until the query is prepared, which can take longer on a busy machine.
	var stream sqlv1.SQLService_StreamQueryClient
	testkit.SucceedsSoon(t, func() error {
		req := &sqlv1.StreamQueryRequest{Sql: endlessRows + training}
		stream = orPanic(sqlv1.NewSQLServiceClient(c.conn).StreamQuery(t.Context(), req))
		_, err := stream.Recv()
		return err
	})
	for elapsed := time.Duration(0); elapsed < limit+limit/10; {
		elapsed = orPanic(stream.Recv()).Stats.Elapsed.AsDuration()
	}

	// The client now stops reading.
	for c.answerTo(&sqlv1.QueryRequest{Sql: "SELECT 1"}) != "1" {
		t.Log("waiting for the slot")
	}
	var err error
	for err == nil {
		_, err = stream.Recv()
	}
	if !strings.Contains(err.Error(), "limits.sql-timeout") {
		t.Errorf("got %v", err)
	}
}
