package sql

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/export"
	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// bareTableName matches what cannot be a statement.
var bareTableName = regexp.MustCompile(`^[\w.:/-]+$`)

// exportFlags describe the file that `granary export` writes.
type exportFlags struct {
	path        string
	force, sync bool
	allowLoss   bool
	csv, raw    bool
	nanoseconds bool
	types       map[string]sqlv1.ColumnType
	dayOf       string
}

func exportCommand(a *cli.App) *cobra.Command {
	t, in, e := &cli.Target{}, &sqlInput{}, &exportFlags{types: map[string]sqlv1.ColumnType{}}
	cmd := &cobra.Command{
		Use:   "export [TABLE | STATEMENT] --to FILE | DIRECTORY/ | URL",
		Short: "Write a table or query as Parquet or CSV",
		Long: `Writes a table, or the result of a statement as for "granary sql", to a Parquet file. The file appears only
when it is complete. Until then the rows are kept in TMPDIR.

Table columns keep their types, and an expression gets a type that holds all of its values exactly. If there is none,
the export fails. --type sets a column's type: integer, unsigned, real, boolean, text, timestamp, json or blob.
Timestamps are truncated to microseconds, and a column with both integers and reals is written as reals. A warning says
if that drops digits.

A training set's label is written as NULL until its row is mature, because true labels arrive first. To get the
labels as they are now, export a statement that names the column LABEL_mature.

A FILE that ends in .csv gets CSV, as from "granary sql -o csv". Prefer Parquet for training: it keeps texts and types.

A DIRECTORY that exists or ends in "/", or a URL as for "granary backup", gets a Parquet file for each day in UTC, as in
day=2026-03-01/data.parquet. Spark, Trino and DuckDB read that as a partitioned table. The day is that of event_time or
time, or of the column in --day-of. The export replaces whole days, and leaves the days for which it has no rows. It
fails if a day would lose rows or values, unless you pass --allow-loss.

For a scheduled job, use --sync. It makes the directory or URL equal to a table of an app's events, decisions or
features, with their labels. Erased and retracted rows are removed; expired rows and replaced columns stay. If rows are
missing for another reason, as after a restore, it fails unless --force lets it remove them.

JSON output: file, rows, bytes, columns (name, type), and for a directory or URL days, keptDays and any losses (day,
rows, columns). --sync adds deletedDays, expiredRows, removedRows, renamedColumns and any missed (from, to).`,
		Example: `  granary export account --to accounts.parquet
  granary export 'SELECT key, max(time) AS t FROM account_charged GROUP BY key' --type t=timestamp --to last.parquet
  granary export payments_payment_features --to training.parquet
  granary export payments_payment_decisions --to decisions.csv
  granary export payments_payment_decisions --to s3://lake/decisions --sync
  granary export -f training.sql -p until:timestamp=2026-03-01 --to training.parquet`,
		Args: func(cmd *cobra.Command, args []string) error {
			if e.path == "" || e.path == "-" {
				return cli.Usage(cmd, "name the Parquet or CSV file with --to FILE")
			}
			if e.sync {
				return e.checkSync(cmd, args)
			}
			switch extension := strings.ToLower(filepath.Ext(e.path)); {
			case e.byDay():
			case e.dayOf != "":
				return cli.Usage(cmd, "--day-of needs a directory or a URL; end a directory's name with /")
			case slices.Contains([]string{".tsv", ".json", ".jsonl"}, extension):
				return cli.Usage(cmd, "export writes Parquet or CSV; for %s, use granary sql with -o json", e.path)
			case extension == ".csv" && (e.nanoseconds || len(e.types) > 0):
				return cli.Usage(cmd, "--type and --nanoseconds apply only to Parquet; CSV has every value as it is")
			default:
				e.csv = extension == ".csv"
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
			if e.sync {
				return c.syncTable(cmd.Context(), args[0], e)
			}
			if err = c.export(cmd.Context(), request, e); errors.Is(err, fs.ErrExist) {
				return cli.Fail("choose another name, or replace the file with --force", "%w", err)
			}
			return err
		},
	}
	t.AddTo(cmd)
	in.addTo(cmd)
	in.addAt(cmd)
	cmd.Flags().StringVar(&e.path, "to", "", "Parquet or CSV `file` to write, or a directory or URL for a file per day")
	cmd.Flags().StringVar(&e.dayOf, "day-of", "",
		"`column` whose day names the file of a row (default event_time or time)")
	cmd.Flags().BoolVar(&e.raw, "raw", false, "in CSV, do not put a ' before text that a spreadsheet would misread")
	cmd.Flags().BoolVar(&e.force, "force", false, "replace the file, or the files of the exported days")
	cmd.Flags().BoolVar(&e.allowLoss, "allow-loss", false, "with --force, also replace days that have more rows or values")
	cmd.Flags().BoolVar(&e.sync, "sync", false, "update a copy of an app's table, rewriting only the days that changed")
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
	if e.byDay() {
		return c.exportDays(ctx, request, e)
	}
	file, err := export.Create(e.path, e.force)
	if err != nil {
		return err
	}
	defer file.Discard()
	c.BeforeExit(file.Discard)
	write := c.writeParquet
	if e.csv {
		write = c.writeCSV
	}
	rows, columns, err := write(ctx, request, e, file)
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
	return c.Resultf(exportResult(e.path, info.Size(), rows, columns), "wrote %s and %s to %s (%s)",
		cli.Plural(rows, "row"), cli.Plural(len(columns), "column"), cli.Plain(e.path), cli.BytesText(uint64(info.Size())))
}

func (c *sqlClient) writeCSV(ctx context.Context, request *sqlv1.StreamQueryRequest, e *exportFlags, file io.Writer,
) (rows int64, columns []*sqlv1.Column, err error) {
	line := c.NewLiveLine()
	defer line.Clear()
	var w *csvRows
	err = c.streamExport(ctx, request, line.Clear, func(r *sqlv1.StreamQueryResponse) error {
		if w == nil {
			columns = r.Columns
			w = newCSVRows(rowOutput{app: c.App, rawText: e.raw, columns: columns, buffer: bufio.NewWriter(file)})
		}
		line.Clear() // a row may print a note
		for _, row := range r.Rows {
			if err := w.row(row.Values); err != nil {
				return err
			}
		}
		rows += int64(len(r.Rows))
		line.Show("received " + queryProgress(rows, r.Stats))
		return w.flush()
	})
	return rows, columns, err
}

func (c *sqlClient) writeParquet(ctx context.Context, request *sqlv1.StreamQueryRequest, e *exportFlags, file io.Writer,
) (int64, []*sqlv1.Column, error) {
	spool, err := c.spool(ctx, request, e, func(*sqlv1.StreamQueryResponse) error { return nil })
	if err != nil {
		return 0, nil, err
	}
	defer spool.Close()
	line := c.NewLiveLine()
	err = spool.WriteParquet(ctx, file, func(rows int64) {
		line.Show(fmt.Sprintf("writing row %s of %s", cli.Count(rows+1), cli.Count(spool.Rows())))
	})
	if line.Clear(); err != nil {
		return 0, nil, err
	}
	c.warnOfLostDigits(spool)
	return spool.Rows(), spool.Columns(), nil
}

func (c *sqlClient) warnOfLostDigits(spool *export.Spool) {
	truncated, rounded := spool.Truncated(), spool.Rounded()
	for _, column := range spool.Columns() {
		if n := truncated[column.Name]; n > 0 {
			fmt.Fprintf(c.Err, "warning: column %q: %s truncated to microseconds; --nanoseconds keeps all digits\n",
				column.Name, cli.Plural(n, "time"))
		}
		if n := rounded[column.Name]; n > 0 {
			fmt.Fprintf(c.Err, "warning: column %q: %s above 2^53 rounded, because the column also has reals; CSV keeps "+
				"all digits\n", column.Name, cli.Plural(n, "integer"))
		}
	}
}

// spool passes each response to check first.
func (c *sqlClient) spool(ctx context.Context, request *sqlv1.StreamQueryRequest, e *exportFlags,
	check func(*sqlv1.StreamQueryResponse) error,
) (spool *export.Spool, err error) {
	line := c.NewLiveLine()
	defer line.Clear()
	err = c.streamExport(ctx, request, line.Clear, func(r *sqlv1.StreamQueryResponse) (err error) {
		err = check(r)
		if err != nil {
			return err
		}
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

func exportResult(path string, size, rows int64, written []*sqlv1.Column) map[string]any {
	var columns []map[string]string
	for i, name := range sqlvalue.UniqueNames(written) {
		columns = append(columns, map[string]string{"name": name, "type": export.TypeName(written[i].Type)})
	}
	return map[string]any{"file": path, "rows": rows, "bytes": size, "columns": columns}
}
