package commands

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func (a *app) sqlCommand() *cobra.Command {
	t, in, follow := &target{}, &sqlInput{}, &followFlags{}
	var history string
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
			c, err := a.dialSQL(cmd, t)
			if err != nil {
				return err
			}
			defer c.conn.Close()
			if follow.enabled {
				return c.follow(cmd, follow, in, args)
			}
			if len(args) == 0 && in.file == "" && a.screen.inTerminal {
				return c.openPrompt(cmd, in, history)
			}
			request, err := a.readStatement(cmd, in, args)
			if err != nil {
				return err
			}
			return c.execute(cmd.Context(), request)
		},
	}
	t.addTo(cmd)
	in.addTo(cmd)
	in.addAt(cmd)
	follow.addTo(cmd)
	f := cmd.Flags()
	f.VarP(rowFormat{&a.format}, "output", "o", "output `format`: table, json or csv")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(rowFormats, cobra.ShellCompDirectiveNoFileComp))
	f.BoolVar(&a.rawText, "raw", false, "add no apostrophes to CSV, and do not shorten long values on a terminal")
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
	line, rows, flushed := c.newLiveLine(), 0, time.Now()
	err := c.stream(ctx, request, func(r *sqlv1.StreamQueryResponse) error {
		if stats = r.Stats; w == nil {
			w = c.newRowWriter(r.Columns)
		}
		if len(r.Rows) > 0 && c.screen.outTerminal {
			line.clear()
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
		line.clear()
		err := w.flush()
		line.show(queryProgress(int64(rows), stats))
		return err
	})
	line.clear()
	if err != nil {
		var f *failure
		if rows > 0 && errors.As(err, &f) {
			_ = w.flush() // the query's error matters more
			f.problem += fmt.Sprintf(" (the result is incomplete after %s)", several(rows, "row"))
		}
		return err
	}
	if err := w.flush(); err != nil {
		return err
	}
	if c.screen.errTerminal && c.format != formatJSON {
		fmt.Fprintln(c.Err, queryProgress(int64(rows), stats))
	}
	return nil
}

func isDotCommand(text string) bool { return strings.HasPrefix(strings.TrimSpace(text), ".") }

func dotWords(text string) []string { return strings.Fields(strings.TrimRight(text, "; \t\r\n")) }
