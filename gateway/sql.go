package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/query/sql"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const (
	defaultSQLRows = 1000
	maxSQLRows     = 100_000
	// sqlQueueTime is how long a query waits for a slot.
	sqlQueueTime = 3 * time.Second
)

// readTables leaves the scope to [Gateway.mayQuery].
var readTables = access{action: auth.Read, perEvent: true}

// sqlMethods continues the table of methods.
var sqlMethods = []method{
	unary(sqlv1.SQLService_Query_FullMethodName, "QuerySQL", (*Gateway).querySQL).needs(readTables),
	serverStream(sqlv1.SQLService_StreamQuery_FullMethodName, "StreamSQL", (*Gateway).streamSQL).needs(readTables).
		overHTTP1("call " + sqlv1.SQLService_Query_FullMethodName),
	unary(sqlv1.SQLService_ListTables_FullMethodName, "ListTables", (*Gateway).listTables).needs(readTables),
}

type sqlService struct {
	catalog *sql.Catalog // without the topics
	limits  sql.Limits
	slots   chan struct{}
}

func (l *Limits) fillSQL() error {
	def(&l.SQLQueries, 8)
	def(&l.SQLTimeout, sql.DefaultTimeout)
	def(&l.SQLMemory, sql.DefaultMemory)
	def(&l.SQLTempSpace, sql.DefaultTempBytes)
	if l.SQLMemory < sql.MinMemory || l.SQLMemory > sql.MaxMemory {
		return fmt.Errorf("gateway: SQLMemory is %d bytes, but must be 16 MiB to 4 GiB", l.SQLMemory)
	}
	return nil
}

func (g *Gateway) startSQL() {
	l := g.opts.Limits
	g.sql = sqlService{
		catalog: sql.NewCatalog(g.opts.Catalog, g.systemTables()...),
		limits:  sql.Limits{Timeout: l.SQLTimeout, Memory: l.SQLMemory, TempBytes: l.SQLTempSpace},
		slots:   make(chan struct{}, l.SQLQueries),
	}
}

// prepareSQL looks up the topics only if necessary, so that other tables do not depend on the registry's shard.
func (g *Gateway) prepareSQL(ctx context.Context, text string, allow func(*sql.Table) error) (*sql.Statement, error) {
	opts := sql.Options{Limits: g.sql.limits, Allow: allow}
	statement, err := sql.Prepare(ctx, g.sql.catalog, text, opts)
	if !sql.IsMissingTable(err) {
		return statement, err
	}
	catalog, err := g.sqlCatalog(ctx)
	if err != nil {
		return nil, err
	}
	return sql.Prepare(ctx, catalog, text, opts)
}

// sqlQuery is a prepared statement that holds a slot.
type sqlQuery struct {
	*sql.Statement
	// ctx ends at the time limit, and when the gateway stops.
	ctx     context.Context
	input   sql.Input
	started time.Time
}

type sqlRequest interface {
	GetSql() string
	GetParameters() []*sqlv1.Parameter
	GetAt() *timestamppb.Timestamp
}

// withQuery admits and prepares a query, and passes it to run.
func (g *Gateway) withQuery(ctx context.Context, req sqlRequest, run func(*sqlQuery) error) (err error) {
	q := &sqlQuery{started: time.Now(),
		input: sql.Input{Scanner: g.scanner, Parameters: req.GetParameters(), Scanned: new(atomic.Uint64)}}
	if at := req.GetAt(); at != nil {
		if !at.IsValid() {
			return answer.Invalid(answer.InvalidTime, "at", "is not a valid timestamp")
		}
		q.input.At = max(1, at.AsTime().UnixMicro()) // 0 would mean now
	}
	ctx, stop := g.untilStopping(ctx)
	defer stop()
	ctx, cancel := g.sql.limits.WithTimeout(ctx)
	defer cancel()
	defer func() { err = sqlFailure(ctx, err) }()
	select {
	case g.sql.slots <- struct{}{}:
		defer func() { <-g.sql.slots }()
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(sqlQueueTime):
		busy := sql.Exceeded("sql-queries", "the node is already running %d queries; retry or raise limits.sql-queries",
			cap(g.sql.slots))
		busy.RetryAfter = time.Second
		return busy
	}
	allow := func(t *sql.Table) error { return g.mayQuery(ctx, t) }
	if q.Statement, err = g.prepareSQL(ctx, req.GetSql(), allow); err != nil {
		return err
	}
	defer q.Close()
	q.ctx = ctx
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
		if size > maxPageBytes {
			return sql.Exceeded("row", "a row of the result is larger than 3 MiB; select fewer or shorter values")
		}
		return yield(row, size)
	})
}

func (q *sqlQuery) stats() *sqlv1.Stats {
	return &sqlv1.Stats{RowsScanned: q.input.Scanned.Load(), Elapsed: durationpb.New(time.Since(q.started))}
}

var errResponseFull = errors.New("the response is full")

// querySQL is SQLService.Query.
func (g *Gateway) querySQL(ctx context.Context, req *sqlv1.QueryRequest) (*sqlv1.QueryResponse, error) {
	if req.MaxRows > maxSQLRows {
		return nil, answer.Invalid(answer.InvalidPage, "max_rows", "must be at most %d; use StreamQuery", maxSQLRows)
	}
	allowTime(ctx, g.sql.limits.Timeout+g.opts.Limits.BodyTimeout)
	out, limit, total := &sqlv1.QueryResponse{}, int(cmp.Or(req.MaxRows, defaultSQLRows)), 0
	return out, g.withQuery(ctx, req, func(q *sqlQuery) error {
		err := q.run(func(row *sqlv1.Row, size int) error {
			if total += size; len(out.Rows) == limit || total > maxPageBytes {
				return errResponseFull
			}
			out.Rows = append(out.Rows, row)
			return nil
		})
		if out.Columns, out.Stats, out.Truncated = q.Columns, q.stats(), errors.Is(err, errResponseFull); out.Truncated {
			return nil
		}
		return err
	})
}
