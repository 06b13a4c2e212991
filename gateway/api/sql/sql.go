// Package sql serves the RPCs that run SQL queries and manage views.
package sql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/admin"
	"github.com/granary-dev/granary/gateway/api/grain"
	"github.com/granary-dev/granary/gateway/api/messaging"
	"github.com/granary-dev/granary/gateway/api/review"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/messaging/broker"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/query/view"
)

const (
	defaultSQLRows = 1000
	maxSQLRows     = 100_000
	// sqlQueueTime is how long a query waits for a slot.
	sqlQueueTime = 3 * time.Second
)

// readTables leaves the scope to [Service.allowTables].
var readTables = api.Access{Action: auth.Read, PerEvent: true}

// Service serves SQLService, SyncService and ViewService.
type Service struct {
	Catalog *grains.Catalog
	Scanner *scan.Cluster
	Broker  *broker.Broker
	Apps    *apps.Services
	Guard   *api.Guard
	Life    *api.Lifecycle
	// These fill the system tables.
	Grains    *grain.Service
	Messaging *messaging.Service
	Admin     *admin.Service
	Reviews   *review.Service

	// Limits bound one query, and Queries is how many run at once.
	Limits sql.Limits
	// Budget may be nil.
	Budget  pace.Budget
	Queries int
	// BodyTimeout is how long a response over HTTP/1.1 may take, and SendTimeout one of a stream.
	BodyTimeout, SendTimeout time.Duration

	// Views is set by Start.
	Views   *view.Service
	tables  *sql.Catalog // without those of topics and apps
	slots   chan struct{}
	follows atomic.Int64
	exports atomic.Int64
}

// Methods implements [api.Service]. Handlers authorize the tables that a statement reads.
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(sqlv1.SQLService_Query_FullMethodName, "QuerySQL", s.querySQL).Needs(readTables),
		api.ServerStream(sqlv1.SQLService_StreamQuery_FullMethodName, "StreamSQL", s.streamSQL).Needs(readTables).
			AlsoAsEvents(),
		api.Unary(sqlv1.SQLService_ListTables_FullMethodName, "ListTables", s.listTables).Needs(readTables),

		api.Unary(sqlv1.SyncService_DescribeSync_FullMethodName, "DescribeSync", s.describeSync).Needs(readTables),
		api.Unary(sqlv1.SyncService_FindRemovedRows_FullMethodName, "FindRemovedRows", s.findRemovedRows).Needs(readTables),

		api.ServerStream(sqlv1.ViewService_Follow_FullMethodName, "Follow", s.follow).Needs(readTables).
			OverHTTP1("create a view and pull from its topic"),
		api.Unary(sqlv1.ViewService_CreateView_FullMethodName, "CreateView", s.createView).Needs(adminView),
		api.Unary(sqlv1.ViewService_ListViews_FullMethodName, "ListViews", s.listViews).Needs(readTables),
		api.Unary(sqlv1.ViewService_GetView_FullMethodName, "GetView", s.getView).Needs(readView),
		api.Unary(sqlv1.ViewService_SkipViewRows_FullMethodName, "SkipViewRows", s.skipViewRows).
			Needs(adminView).HoldsShutdown(),
		api.Unary(sqlv1.ViewService_DeleteView_FullMethodName, "DeleteView", s.deleteView).Needs(adminView).HoldsShutdown(),
	}
}

// Start makes the tables.
func (s *Service) Start() {
	s.tables, s.slots = sql.NewCatalog(s.Catalog, s.systemTables()...), make(chan struct{}, s.Queries)
	s.Views = &view.Service{Broker: s.Broker, Scanner: s.Scanner, Limits: s.Limits,
		Catalog: s.fullCatalog, CallerCatalog: s.callerCatalog}
}

// prepareSQL looks up topics and apps only if necessary, so that other tables do not depend on their shards.
func (s *Service) prepareSQL(ctx context.Context, text string, allow func(*sql.Table) error) (*sql.Statement, error) {
	topics := func(*sql.Catalog) (*sql.Catalog, error) { return s.withTopics(ctx) }
	apps := func(c *sql.Catalog) (*sql.Catalog, error) { return s.withApps(ctx, c, text, s.readableApps(ctx)) }
	return sql.Prepare(ctx, s.tables, text,
		sql.Options{Limits: s.Limits, Allow: allow, Wider: []func(*sql.Catalog) (*sql.Catalog, error){topics, apps}})
}

// sqlQuery is a prepared statement that holds a slot.
type sqlQuery struct {
	*sql.Statement
	// ctx ends at the time limit, and when the gateway stops.
	ctx     context.Context
	input   sql.Input
	started time.Time
	steps   atomic.Uint64
	// estimates has the columns in which the statement has read approximate values, as TABLE.COLUMN.
	estimates sync.Map
}

type sqlRequest interface {
	GetSql() string
	GetParameters() []*sqlv1.Parameter
	GetAt() *timestamppb.Timestamp
}

// withQuery admits and prepares a query, and passes it to run.
func (s *Service) withQuery(ctx context.Context, req sqlRequest, run func(*sqlQuery) error) (err error) {
	q := &sqlQuery{started: time.Now(),
		input: sql.Input{Scanner: s.Scanner, Parameters: req.GetParameters(), Scanned: new(atomic.Uint64)}}
	q.input.Progress = func() { q.steps.Add(1) }
	q.input.Estimated = func(table, column string) { q.estimates.Store(table+"."+column, nil) }
	if at := req.GetAt(); at != nil {
		if !at.IsValid() {
			return answer.Invalid(answer.InvalidTime, "at", "is not a valid timestamp")
		}
		q.input.At = max(1, at.AsTime().UnixMicro()) // 0 would mean now
	}
	ctx, stop := s.Life.UntilStopping(ctx)
	defer stop()
	ctx = pace.With(ctx, s.Budget)
	export, cancelExport := s.Limits.WithHistoryTimeout(ctx)
	defer cancelExport()
	ctx, cancel := s.Limits.WithTimeout(ctx)
	defer cancel()
	defer func() { err = sqlFailure(ctx, err) }()
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(sqlQueueTime):
		busy := sql.Exceeded("sql-queries", "the node is already running %d queries; retry or raise limits.sql-queries",
			cap(s.slots))
		busy.RetryAfter = time.Second
		return busy
	}
	if q.Statement, err = s.prepareSQL(ctx, req.GetSql(), s.allowTables(ctx)); err != nil {
		return err
	}
	defer q.Close()
	err = q.Check(req.GetParameters())
	if err != nil {
		return err
	}
	if _, streamed := req.(*sqlv1.StreamQueryRequest); streamed && q.NeedsHistory() {
		exports := s.exports.Add(1)
		defer s.exports.Add(-1)
		if exports <= int64(s.Queries+1)/2 { // the other slots become free within the usual limit
			ctx = export
		}
	}
	q.ctx = ctx
	pace.Resume(ctx) // after the wait for a slot
	return run(q)
}

func sqlFailure(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	r := answer.FromStatus(cmp.Or(context.Cause(ctx), err))
	if ctx.Err() != nil && (r.Code == codes.Canceled || r.Code == codes.DeadlineExceeded) {
		r.Message = "the query was stopped: " + ctx.Err().Error() // the usual text is about events
	}
	return r
}

// run passes each row and its encoded size to yield.
func (q *sqlQuery) run(yield func(row *sqlv1.Row, size int) error) error {
	const framing = 5
	return q.Run(q.ctx, q.input, func(row *sqlv1.Row) error {
		size := row.SizeVT() + framing
		if size > api.MaxPageBytes {
			return sql.Exceeded("row", "a row of the result is larger than 3 MiB; select fewer or shorter values")
		}
		return yield(row, size)
	})
}

func (q *sqlQuery) stats() *sqlv1.Stats {
	return &sqlv1.Stats{RowsScanned: q.input.Scanned.Load(), Steps: q.steps.Load(),
		Elapsed: durationpb.New(time.Since(q.started))}
}

// warnings marks the estimates of a finished run.
func (q *sqlQuery) warnings() []string {
	var columns []string
	for column := range q.estimates.Range {
		columns = append(columns, column.(string))
	}
	if columns == nil {
		return nil
	}
	slices.Sort(columns)
	return []string{fmt.Sprintf("the statement read estimates of %s; select _approximate to see in which rows, or "+
		"aggregate the table of the events for exact values", strings.Join(columns, ", "))}
}

var errResponseFull = errors.New("the response is full")

// querySQL is SQLService.Query.
func (s *Service) querySQL(ctx context.Context, req *sqlv1.QueryRequest) (*sqlv1.QueryResponse, error) {
	if req.MaxRows > maxSQLRows {
		return nil, answer.Invalid(answer.InvalidPage, "max_rows", "must be at most %d; use StreamQuery", maxSQLRows)
	}
	api.AllowTime(ctx, s.Limits.Timeout+s.BodyTimeout)
	out, limit, total := &sqlv1.QueryResponse{}, int(cmp.Or(req.MaxRows, defaultSQLRows)), 0
	return out, s.withQuery(ctx, req, func(q *sqlQuery) error {
		err := q.run(func(row *sqlv1.Row, size int) error {
			if total += size; len(out.Rows) == limit || total > api.MaxPageBytes {
				return errResponseFull
			}
			out.Rows = append(out.Rows, row)
			return nil
		})
		out.Columns, out.Stats, out.Warnings = q.Columns, q.stats(), q.warnings()
		out.Truncated = errors.Is(err, errResponseFull)
		if out.Truncated {
			return nil
		}
		return err
	})
}
