package sql

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

// Reasons of refusals.
const (
	InvalidSQL = "INVALID_SQL"
	// LimitExceeded has the metadata "limit".
	LimitExceeded  = "SQL_LIMIT_EXCEEDED"
	AppChanged     = "APP_CHANGED"
	MistypedMember = "MISTYPED_MEMBER"
)

func invalid(format string, args ...any) *answer.Refusal {
	return answer.Invalid(InvalidSQL, "sql", format, args...)
}

const missingTable = "table"

// isMissingTable reports whether a statement named a table that is not in the catalog.
func isMissingTable(err error) bool {
	r, ok := errors.AsType[*answer.Refusal](err)
	return ok && r.Reason == InvalidSQL && len(r.Metadata) > 0 && r.Metadata[0] == missingTable
}

func readOnly() error {
	return invalid("only SELECT statements are allowed, also after EXPLAIN QUERY PLAN")
}

// Exceeded is the error of a query that reached a limit.
func Exceeded(limit, format string, args ...any) *answer.Refusal {
	r := &answer.Refusal{Code: codes.ResourceExhausted, Reason: LimitExceeded, Message: fmt.Sprintf(format, args...)}
	return r.With("limit", limit)
}

func exceededSetting(key, what string, value any) error {
	return Exceeded(key, "the query exceeded the %s limit of %v; narrow it or raise limits.%s", what, value, key)
}

func mebibytes(n int64) string { return fmt.Sprintf("%g MiB", float64(n)/(1<<20)) }

// fail remembers the cause of the error that SQLite is about to report, and returns it.
func (s *Statement) fail(err error) error {
	if s.failure == nil {
		s.failure = err
	}
	return err
}

// guard runs f under the time limit and translates its error. The driver panics when SQLite runs out of heap or stack.
func (s *Statement) guard(ctx context.Context, f func(context.Context) error) (err error) {
	withTimeout := s.opts.Limits.WithTimeout
	if s.NeedsHistory() {
		withTimeout = s.opts.Limits.WithHistoryTimeout
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			overflow := panickedInSQLite()
			s.disconnect()
			switch {
			case fmt.Sprint(p) == "sqlite3: out of memory":
				err = exceededSetting("sql-memory", "memory", mebibytes(s.opts.Limits.Memory))
			case fmt.Sprint(p) == "sqlite3: missing NUL terminator":
				err = invalid("a column's name is too long; give the expression a name with AS")
			case overflow:
				err = Exceeded("depth", "the statement or one of its values is nested too deeply")
			default:
				panic(p)
			}
		}
	}()
	s.failure, s.started = nil, time.Now().Truncate(time.Microsecond)
	switch err = f(ctx); {
	case err == nil:
		return s.failure
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case s.failure != nil:
		return s.failure
	}
	return s.translate(err)
}

// panickedInSQLite reports whether the current panic began in SQLite's own code, which is how its stack overflows.
func panickedInSQLite() bool {
	callers := make([]uintptr, 16)
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers)])
	for {
		frame, _ := frames.Next()
		if !strings.HasPrefix(frame.Function, "runtime.") && !strings.HasPrefix(frame.Function, "encoding/binary.") {
			return strings.HasPrefix(frame.Function, "github.com/ncruces/go-sqlite3-wasm/")
		}
	}
}

func (s *Statement) translate(err error) error {
	code, fromSQLite := errors.AsType[sqlite3.ErrorCode](err)
	switch {
	case !fromSQLite:
		return err
	case code == sqlite3.TOOBIG:
		return Exceeded("value", "a value or sorted row is larger than %s", mebibytes(maxValueBytes))
	}
	message := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "sqlite3: "), "SQL logic error: ")
	switch {
	case strings.HasSuffix(message, "may not be modified"):
		return readOnly()
	case strings.HasPrefix(message, "no such table"):
		return invalid("%s", message).With(missingTable, strings.TrimPrefix(message, "no such table: "))
	}
	if hint := s.hint(err, message); hint != "" {
		return invalid("%s; %s", strings.TrimSuffix(message, "?"), hint)
	}
	return invalid("%s", message)
}

// closeConn frees a connection in any state. Close fails while statements are open, and they repeat their last panic.
func closeConn(conn *sqlite3.Conn) {
	try := func(f func() error) (ok bool) {
		defer func() { _ = recover() }()
		return f() == nil
	}
	if try(conn.Close) {
		return
	}
	var open []*sqlite3.Stmt
	for stmt := range conn.Stmts() {
		open = append(open, stmt)
	}
	for _, stmt := range open {
		try(stmt.Close)
	}
	try(conn.Close)
}
