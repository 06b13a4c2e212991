// Package sql holds the commands that analyze data: sql, view, export and replay.
package sql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{sqlCommand(a), viewCommand(a), exportCommand(a), replayCommand(a)}
}

func sqlCommand(a *cli.App) *cobra.Command {
	t, in, follow := &cli.Target{}, &sqlInput{}, &followFlags{}
	var history string
	var raw bool
	cmd := &cobra.Command{
		Use:   "sql [STATEMENT]",
		Short: "Query states, events and streams with SQL",
		Long: `Runs one read-only SQLite statement from the argument, --file or standard input. Without one, it opens a
prompt on a terminal. ".tables" lists the tables and ".schema TABLE" shows a table's columns.

Rows are printed as they arrive, so the result is complete only if the exit code is 0. A query may run until the
node's time limit unless you set --timeout.

--follow keeps running the statement over the new rows of a stream, topic or event table.
` + windowHelp + `

` + parameterHelp + `

CSV output (-o csv) quotes text and leaves NULL empty. Text that a spreadsheet would run as a formula or strip of
digits, such as =1+1 or 007, gets a leading apostrophe unless you pass --raw.

JSON output: one object per row. A repeated column name gets a suffix (key_2), and blobs are base64.`,
		Example: `  granary sql 'SELECT key, cents FROM account ORDER BY cents DESC LIMIT 10'
  granary sql 'SELECT count, cents FROM account WHERE key = :card' -p card=42 --at 10m
  granary sql -f report.sql -o csv > report.csv
  granary sql --follow --window 1m 'SELECT :window_start AS minute, count(*) FROM orders'
  granary sql .tables
  granary sql`,
		Args: oneStatement,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := follow.check(cmd); err != nil {
				return err
			}
			c, err := dialSQL(a, cmd, t)
			if err != nil {
				return err
			}
			defer c.conn.Close()
			c.rawText = raw
			if follow.enabled {
				return c.follow(cmd, follow, in, args)
			}
			if len(args) == 0 && in.file == "" && a.Screen.InTerminal {
				return c.openPrompt(cmd, in, history)
			}
			request, err := readStatement(a, cmd, in, args)
			if err != nil {
				return err
			}
			return c.execute(cmd.Context(), request)
		},
	}
	t.AddTo(cmd)
	in.addTo(cmd)
	in.addAt(cmd)
	follow.addTo(cmd)
	f := cmd.Flags()
	f.VarP(rowFormat{&a.Format}, "output", "o", "output `format`: table, json or csv")
	cli.CompleteFlag(cmd, "output", rowFormats...)
	f.BoolVar(&raw, "raw", false, "add no apostrophes to CSV, and do not shorten long values on a terminal")
	f.StringVar(&history, "history", "~/.granary_sql_history", "`file` for the prompt's history; empty to save none")
	return cmd
}

// execute prints the result of a statement or dot command.
func (c *sqlClient) execute(ctx context.Context, request *sqlv1.StreamQueryRequest) error {
	if isDotCommand(request.Sql) {
		return c.describe(ctx, dotWords(request.Sql))
	}
	var w rowWriter
	var stats *sqlv1.Stats
	line, rows, flushed := c.NewLiveLine(), 0, time.Now()
	err := c.stream(ctx, request, func(r *sqlv1.StreamQueryResponse) error {
		if stats = r.Stats; w == nil {
			w = c.newRowWriter(r.Columns)
		}
		if len(r.Rows) > 0 && c.Screen.OutTerminal {
			line.Clear()
		}
		for _, row := range r.Rows {
			if err := w.row(row.Values); err != nil {
				return err
			}
		}
		// Flushing seldom lets a table align more rows.
		if rows += len(r.Rows); time.Since(flushed) < time.Second/2 {
			return nil
		}
		flushed = time.Now()
		line.Clear()
		err := w.flush()
		line.Show(queryProgress(int64(rows), stats))
		return err
	})
	line.Clear()
	if err != nil {
		var f *cli.Failure
		if rows > 0 && errors.As(err, &f) {
			_ = w.flush() // the query's error matters more
			f.Problem += fmt.Sprintf(" (the result is incomplete after %s)", cli.Plural(rows, "row"))
		}
		return err
	}
	if err := w.flush(); err != nil {
		return err
	}
	if c.Screen.ErrTerminal && !c.JSON() {
		fmt.Fprintln(c.Err, queryProgress(int64(rows), stats))
	}
	return nil
}

func isDotCommand(text string) bool { return strings.HasPrefix(strings.TrimSpace(text), ".") }

func dotWords(text string) []string { return strings.Fields(strings.TrimRight(text, "; \t\r\n")) }

// sqlClient runs queries on a node.
type sqlClient struct {
	*cli.App
	conn *cli.Conn
	// limited applies the timeout to a whole query. The default is too short for that, so it covers only the start.
	limited bool
	rawText bool // rows are printed without shortening or spreadsheet guards
}

func dialSQL(a *cli.App, cmd *cobra.Command, t *cli.Target) (*sqlClient, error) {
	conn, err := t.Dial()
	return &sqlClient{App: a, conn: conn, limited: cmd.Flags().Changed("timeout")}, err
}

// stream passes each response to receive. It returns nil only after a complete result, which starts with its columns.
func (c *sqlClient) stream(ctx context.Context, request *sqlv1.StreamQueryRequest,
	receive func(*sqlv1.StreamQueryResponse) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(c.conn.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	fail := func(err error) error {
		if cause := context.Cause(ctx); cause != nil {
			err = status.FromContextError(cause).Err()
		}
		return c.conn.Failure("query", err)
	}
	stream, err := sqlv1.NewSQLServiceClient(c.conn).StreamQuery(ctx, request)
	if err != nil {
		return fail(err)
	}
	for started := false; ; started = true {
		r := &sqlvalue.Response{}
		err := stream.RecvMsg(r)
		if started && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fail(err)
		}
		if !c.limited {
			timer.Stop()
		}
		for _, warning := range r.Warnings {
			fmt.Fprintln(c.Err, "warning:", cli.Plain(warning))
		}
		if err := receive(&r.StreamQueryResponse); err != nil {
			return err
		}
	}
}

func (c *sqlClient) listTables(ctx context.Context) ([]*sqlv1.Table, error) {
	list, err := sqlv1.NewSQLServiceClient(c.conn.Call("list tables")).ListTables(ctx, &sqlv1.ListTablesRequest{})
	return list.GetTables(), err
}

func queryProgress(rows int64, stats *sqlv1.Stats) string {
	work := cli.Count(stats.GetRowsScanned()) + " scanned"
	if stats.GetSteps() > 0 {
		work += " and " + cli.Plural(stats.Steps, "step")
	}
	return fmt.Sprintf("%s (%s in %.2f s)", cli.Plural(rows, "row"), work, stats.GetElapsed().AsDuration().Seconds())
}
