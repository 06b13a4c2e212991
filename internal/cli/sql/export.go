package sql

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/dataset/export"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// bareTableName matches what cannot be a statement.
var bareTableName = regexp.MustCompile(`^[\w.:/-]+$`)

// exportFlags describe the file that `granary export` writes.
type exportFlags struct {
	path        string
	force       bool
	nanoseconds bool
	types       map[string]sqlv1.ColumnType
}

func exportCommand(a *cli.App) *cobra.Command {
	t, in, e := &cli.Target{}, &sqlInput{}, &exportFlags{types: map[string]sqlv1.ColumnType{}}
	cmd := &cobra.Command{
		Use:   "export [TABLE | STATEMENT] --to FILE",
		Short: "Write a table or query to a Parquet file",
		Long: `Writes a table, or the result of a statement as for "granary sql", to a Parquet file. The file appears only
when it is complete. Until then the rows are kept in TMPDIR.

Table columns keep their types, and an expression gets a type that holds all of its values exactly. If there is none,
the export fails. --type sets a column's type: integer, unsigned, real, boolean, text, timestamp, json or blob.
Timestamps are truncated to microseconds, with a warning if that drops digits.

JSON output: file, rows, bytes, columns (name, type).`,
		Example: `  granary export account --to accounts.parquet
  granary export 'SELECT key, max(time) AS t FROM account_charged GROUP BY key' --type t=timestamp --to last.parquet
  granary export -f training.sql -p until:timestamp=2026-03-01 --to training.parquet`,
		Args: func(cmd *cobra.Command, args []string) error {
			if e.path == "" || e.path == "-" {
				return cli.Usage(cmd, "name the Parquet file with --to FILE")
			}
			if slices.Contains([]string{".csv", ".tsv", ".json", ".jsonl"}, strings.ToLower(filepath.Ext(e.path))) {
				return cli.Usage(cmd, "export writes Parquet; for %s, use granary sql with -o csv or -o json", e.path)
			}
			return oneStatement(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := readStatement(a, cmd, in, args)
			if err != nil {
				return err
			}
			if bareTableName.MatchString(request.Sql) {
				request.Sql = `SELECT * FROM "` + request.Sql + `"`
			}
			c, err := dialSQL(a, cmd, t)
			if err != nil {
				return err
			}
			defer c.conn.Close()
			if err = c.export(cmd.Context(), request, e); errors.Is(err, fs.ErrExist) {
				return cli.Fail("choose another name, or replace the file with --force", "%w", err)
			}
			return err
		},
	}
	t.AddTo(cmd)
	in.addTo(cmd)
	in.addAt(cmd)
	cmd.Flags().StringVar(&e.path, "to", "", "Parquet `file` to write")
	cmd.Flags().BoolVar(&e.force, "force", false, "replace the file if it exists")
	cmd.Flags().BoolVar(&e.nanoseconds, "nanoseconds", false, "write timestamps in nanoseconds, which Spark cannot read")
	cmd.Flags().Func("type", "set a column's type, as `column=type`; repeatable", e.setType)
	return cmd
}

func (e *exportFlags) setType(flag string) (err error) {
	i := strings.LastIndex(flag, "=")
	if i < 0 {
		return errors.New("want COLUMN=TYPE")
	}
	e.types[flag[:i]], err = export.ParseType(flag[i+1:])
	return err
}

func (c *sqlClient) export(ctx context.Context, request *sqlv1.StreamQueryRequest, e *exportFlags) error {
	file, err := export.Create(e.path, e.force)
	if err != nil {
		return err
	}
	defer file.Discard()
	c.BeforeExit(file.Discard)
	spool, err := c.spool(ctx, request, e)
	if err != nil {
		return err
	}
	defer spool.Close()
	line := c.NewLiveLine()
	err = spool.WriteParquet(ctx, file, func(rows int64) {
		line.Show(fmt.Sprintf("writing row %s of %s", cli.Count(rows+1), cli.Count(spool.Rows())))
	})
	line.Clear()
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := file.Commit(); err != nil {
		return err
	}
	return reportExport(c.App, e.path, info.Size(), spool)
}

func (c *sqlClient) spool(ctx context.Context, request *sqlv1.StreamQueryRequest,
	e *exportFlags) (spool *export.Spool, err error) {
	line := c.NewLiveLine()
	defer line.Clear()
	err = c.stream(ctx, request, func(r *sqlv1.StreamQueryResponse) (err error) {
		if spool == nil {
			if spool, err = export.NewSpool(r.Columns, e.types, e.nanoseconds); err != nil {
				return err
			}
		}
		for _, row := range r.Rows {
			if err := spool.Add(row); err != nil {
				return err
			}
		}
		line.Show("received " + queryProgress(spool.Rows(), r.Stats))
		return nil
	})
	if err != nil && spool != nil {
		spool.Close()
	}
	return spool, err
}

func reportExport(a *cli.App, path string, size int64, spool *export.Spool) error {
	var columns []map[string]string
	truncated := spool.Truncated()
	for _, c := range spool.Columns() {
		if n := truncated[c.Name]; n > 0 {
			fmt.Fprintf(a.Err, "warning: column %q: %s truncated to microseconds; --nanoseconds keeps all digits\n",
				c.Name, cli.Plural(n, "time"))
		}
		columns = append(columns, map[string]string{"name": c.Name, "type": export.TypeName(c.Type)})
	}
	return a.Resultf(map[string]any{"file": path, "rows": spool.Rows(), "bytes": size, "columns": columns},
		"wrote %s and %s to %s (%s)",
		cli.Plural(spool.Rows(), "row"), cli.Plural(len(columns), "column"), cli.Plain(path), cli.BytesText(uint64(size)))
}
