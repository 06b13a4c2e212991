// Package sql runs read-only SQLite statements over the rows of a [scan.Scanner].
//
// A [Catalog] names the tables. [Prepare] compiles a statement against it and reports the tables that it reads and
// the columns of its result. [Statement.Run] may then be called any number of times, each with its own parameters and
// scanner:
//
//	s, err := sql.Prepare(ctx, catalog, "SELECT key FROM account WHERE cents > :least", sql.Options{Allow: mayRead})
//	defer s.Close()
//	err = s.Run(ctx, sql.Input{Scanner: scanner, Parameters: parameters}, func(row *sqlv1.Row) error { ... })
//
// The engine checks every condition again, so a scanner may ignore all of a request but Source, Name, Topic and At.
// The rows of a table must differ in Key, Seq, Position or ID. Nothing is cached between runs.
//
// Errors of the scanner, of Allow and of the row callback are returned unchanged, and a cancelled context gives its
// cause. Other errors are an [answer.Refusal].
package sql

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/ext/stats"

	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Default and fixed limits.
const (
	DefaultTimeout   = 10 * time.Minute
	DefaultMemory    = 256 << 20
	DefaultTempBytes = 64 << 30

	DefaultHistoryTimeout = 24 * time.Hour

	// MinMemory and MaxMemory bound [Limits.Memory].
	MinMemory = 16 << 20
	MaxMemory = 4 << 30

	maxStatementBytes = 1 << 20
	maxValueBytes     = 4 << 20
	maxPatternBytes   = 1024
)

// Limits bound one run of a statement. A zero field means the default.
type Limits struct {
	Timeout time.Duration
	// HistoryTimeout replaces Timeout for training sets and backtests. It defaults to Timeout.
	HistoryTimeout time.Duration
	// Memory is the size of SQLite's heaps in bytes. Sorts and joins spill to temporary files long before it is reached.
	Memory int64
	// TempBytes is the total size of the temporary files.
	TempBytes int64
}

// WithHistoryTimeout is [Limits.WithTimeout] for a training set or a backtest.
func (l Limits) WithHistoryTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := cmp.Or(l.HistoryTimeout, l.Timeout)
	return context.WithTimeoutCause(ctx, limit, exceededSetting("history-timeout", "time", limit))
}

// WithTimeout returns a context whose cause, once the time is up, names the limit.
func (l Limits) WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, l.Timeout, exceededSetting("sql-timeout", "time", l.Timeout))
}

// Options configure a statement.
type Options struct {
	Limits Limits
	// Allow is called once for each table that the statement names. An error fails Prepare. Nil allows all tables.
	Allow func(*Table) error
	// Wider add tables to a catalog. Prepare applies the next of them while a table is missing.
	Wider []func(*Catalog) (*Catalog, error)
}

// Input is what one run reads.
type Input struct {
	Scanner scan.Scanner
	// Overlays replace Scanner for some tables.
	Overlays map[*Table]scan.Scanner
	// Parameters may include names that the statement does not use.
	Parameters []*sqlv1.Parameter
	// At is passed on as [scan.Request.At].
	At int64
	// Scanned, if set, counts the rows read while the statement runs.
	Scanned *atomic.Uint64
	// Progress, if set, is called for each unit of the work on a training set.
	Progress func()
	// Estimated, if set, is called for each approximate value of an entity that the statement reads without the column
	// that lists those. Calls may be concurrent.
	Estimated func(table, column string)
}

// Statement is a compiled SELECT. It is not safe for concurrent use, and holds memory outside the Go heap until Close.
type Statement struct {
	// Columns of the result.
	Columns []*sqlv1.Column
	// Tables that the statement names, each once.
	Tables []*Table

	text    string
	catalog *Catalog
	opts    Options
	files   *tempFiles
	conn    *sqlite3.Conn // nil after a panic, until the next run
	stmt    *sqlite3.Stmt
	grouped groupedForm
	plans   []*plan
	// registered has the names of the tables that conn knows.
	registered map[string]bool

	parameters []string
	times      timeTexts
	// numericAffinity is set if a constant may have numeric affinity; see [plan.keyText].
	numericAffinity bool

	run *run
	// failure is the first error of a callback, which SQLite would reduce to text.
	failure error
	// started is the value of now().
	started time.Time
}

// Prepare compiles one SELECT statement.
func Prepare(ctx context.Context, catalog *Catalog, text string, opts Options) (*Statement, error) {
	switch {
	case len(text) > maxStatementBytes:
		return nil, invalid("the statement is longer than 1 MiB; pass long values as parameters")
	case strings.ContainsRune(text, 0):
		return nil, invalid("the statement contains a NUL character")
	}
	l := &opts.Limits
	l.Timeout, l.Memory = cmp.Or(l.Timeout, DefaultTimeout), cmp.Or(l.Memory, DefaultMemory)
	l.TempBytes = cmp.Or(l.TempBytes, DefaultTempBytes)
	s := &Statement{text: plainSpaces(text), catalog: catalog, opts: opts, times: timeTexts{}}
	s.files = newTempFiles(l.TempBytes, s.fail)
	err := s.guard(ctx, s.compile)
	for _, widen := range opts.Wider {
		if !isMissingTable(err) {
			break
		}
		s.catalog, err = widen(s.catalog)
		if err == nil {
			err = s.guard(ctx, s.compile)
		}
	}
	if err == nil {
		err = s.checkCalendar()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// NeedsHistory reports whether the statement reads a training set.
func (s *Statement) NeedsHistory() bool {
	return slices.ContainsFunc(s.Tables, func(t *Table) bool { return t.NeedsHistory })
}

// Close releases the statement.
func (s *Statement) Close() {
	s.disconnect()
	s.files.unregister()
}

func (s *Statement) disconnect() {
	closeConn(s.conn)
	s.conn, s.stmt, s.plans, s.grouped = nil, nil, nil, groupedForm{}
}

func (s *Statement) compile(ctx context.Context) (err error) {
	if s.conn == nil {
		err = s.connect(ctx)
	}
	if err == nil {
		s.conn.SetInterrupt(ctx)
		err = s.registerTables()
	}
	if err != nil {
		return err
	}
	s.numericAffinity = strings.Contains(strings.ToLower(s.text), "cast")
	stmt, tail, err := s.conn.Prepare(s.text)
	switch {
	case err != nil:
		return err
	case stmt == nil:
		return invalid("the statement is empty")
	case !stmt.ReadOnly() || stmt.ColumnCount() == 0:
		return readOnly()
	}
	if next, _, err := s.conn.Prepare(tail); next != nil || err != nil {
		s.failure = nil
		return invalid("only one statement can run at a time")
	}
	s.stmt, s.Columns, s.parameters = stmt, nil, parameterNames(stmt)
	for i := range stmt.ColumnCount() {
		name := strings.ToValidUTF8(stmt.ColumnName(i), "?")
		s.Columns = append(s.Columns, &sqlv1.Column{Name: name, Type: declaredTypes[stmt.ColumnDeclType(i)]})
	}
	// The original text has supplied the errors and the column names.
	collated, err := collateTimes(s.text, s.catalog, s.Tables)
	if err == nil && collated != s.text {
		s.stmt = nil
		err = stmt.Close()
		if err == nil {
			s.stmt, _, err = s.conn.Prepare(collated)
		}
	}
	if err != nil {
		return err
	}
	return s.compileGrouped(collated)
}

func (s *Statement) connect(ctx context.Context) (err error) {
	memory := s.opts.Limits.Memory
	if s.conn, err = s.files.open(ctx, memory-memory/storeShare, memory/16); err != nil {
		return err
	}
	s.conn.Limit(sqlite3.LIMIT_LENGTH, maxValueBytes)
	s.conn.Limit(sqlite3.LIMIT_LIKE_PATTERN_LENGTH, maxPatternBytes)
	s.conn.Limit(sqlite3.LIMIT_ATTACHED, 0)
	// Otherwise new parameter values can recompile the statement.
	if _, err := s.conn.Config(sqlite3.DBCONFIG_ENABLE_QPSG, true); err != nil {
		return err
	}
	s.registered = map[string]bool{}
	return errors.Join(stats.Register(s.conn), s.registerPercentiles(), s.registerOverflowSafe(), s.registerTimeBounds(),
		s.registerFunctions(), s.conn.SetAuthorizer(s.authorize),
		s.conn.CreateCollation(timeCollation, s.times.compare), s.conn.CreateCollation(hiddenTimeCollation, s.times.compare))
}

// registerTables adds those that the statement may name. All of a catalog would cost more than a small query.
func (s *Statement) registerTables() error {
	text := strings.ToLower(s.text)
	for name, table := range s.catalog.byName {
		start := name // a quote in it may be doubled
		if i := strings.IndexAny(name, "\"'`"); i >= 0 {
			start = name[:i]
		}
		if s.registered[name] || !strings.Contains(text, start) {
			continue
		}
		s.registered[name] = true
		connect := func(db *sqlite3.Conn, _, _, _ string, _ ...string) (*virtualTable, error) {
			if err := s.use(table); err != nil {
				return nil, s.fail(err)
			}
			return &virtualTable{s, table}, db.DeclareVTab(table.declaration())
		}
		if err := sqlite3.CreateModule(s.conn, name, nil, connect); err != nil { //nolint:staticcheck // needs Go 1.27
			return err
		}
	}
	return nil
}

// use is called when SQLite resolves a table's name, wherever in the statement that is.
func (s *Statement) use(t *Table) error {
	if slices.Contains(s.Tables, t) {
		return nil
	}
	if s.opts.Allow != nil {
		if err := s.opts.Allow(t); err != nil {
			return err
		}
	}
	s.Tables = append(s.Tables, t)
	return nil
}

func (s *Statement) authorize(
	action sqlite3.AuthorizerActionCode, table, name, _, _ string,
) sqlite3.AuthorizerReturnCode {
	switch {
	case action == sqlite3.AUTH_FUNCTION && name == "mode": // it keeps its input in the Go heap, without a limit
		_ = s.fail(invalid("mode() is not available; use GROUP BY with ORDER BY count(*) DESC LIMIT 1"))
	case action == sqlite3.AUTH_READ && strings.HasPrefix(strings.ToLower(table), "pragma_"):
		_ = s.fail(readOnly())
	case action == sqlite3.AUTH_SELECT, action == sqlite3.AUTH_READ, action == sqlite3.AUTH_FUNCTION,
		action == sqlite3.AUTH_RECURSIVE:
		return sqlite3.AUTH_OK
	default:
		_ = s.fail(readOnly())
	}
	return sqlite3.AUTH_DENY
}

// run is the state of one execution.
type run struct {
	Input
	ctx     context.Context
	loops   map[*plan]*loop
	lookups map[*Table]*lookups
	store   *store // nil until a table is copied
	// constants are those of the grouped form.
	constants []value
	// histories know the retractions of each app.
	histories map[string]*history.Reader
	labels    []tableLabels
}

// Run passes each row of the result to yield, which may keep it. After an error the rows so far are incomplete, and
// the statement can run again.
func (s *Statement) Run(ctx context.Context, in Input, yield func(*sqlv1.Row) error) error {
	for _, t := range s.Tables {
		if in.At != 0 && t.Type == sqlv1.TableType_TABLE_TYPE_SYSTEM {
			return invalid("%s has no history, so it cannot be read at a past time", t.Name)
		}
	}
	if in.Scanned == nil {
		in.Scanned = new(atomic.Uint64)
	}
	r := &run{Input: in, loops: map[*plan]*loop{}, lookups: map[*Table]*lookups{},
		histories: map[string]*history.Reader{}}
	defer func() {
		for _, l := range r.loops {
			l.copy.stop()
		}
		r.store.close()
		r.closeLabels()
		s.run = nil
	}()
	return s.guard(ctx, func(ctx context.Context) error {
		if s.stmt == nil {
			s.disconnect()
			if err := s.compile(ctx); err != nil {
				return err
			}
		}
		s.run, r.ctx = r, ctx
		s.conn.SetInterrupt(ctx)
		stmt, err := s.bindForm(r)
		if err == nil {
			err = s.step(stmt, yield)
		}
		return cmp.Or(err, stmt.Reset())
	})
}

func (s *Statement) step(stmt *sqlite3.Stmt, yield func(*sqlv1.Row) error) error {
	for stmt.Step() {
		if err := yield(resultRow(stmt, len(s.Columns))); err != nil {
			return s.fail(err)
		}
	}
	return stmt.Err()
}
