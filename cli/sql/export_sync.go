package sql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/export"
	"github.com/granary-dev/granary/persistence/archive/location"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func (e *exportFlags) checkSync(cmd *cobra.Command, args []string) error {
	if !e.byDay() {
		return cli.Usage(cmd, "--sync needs a directory or a URL; end a directory's name with /")
	}
	if len(args) != 1 || args[0] == "-" || !bareTableName.MatchString(args[0]) {
		return cli.Usage(cmd, "--sync takes the name of a table, not a statement; it adds the labels of decisions itself")
	}
	for _, flag := range []string{"allow-loss", "at", "day-of", "file", "nanoseconds", "param", "type"} {
		if cmd.Flags().Changed(flag) {
			return cli.Usage(cmd, "--sync copies the table as it is, so it takes no --%s", flag)
		}
	}
	return nil
}

func (c *sqlClient) syncTable(ctx context.Context, table string, e *exportFlags) error {
	store, err := location.OpenForExport(e.path)
	if err != nil {
		return err
	}
	line := c.NewLiveLine()
	s := export.Sync{Store: store, Table: table, Force: e.force, Query: c.queryForSync, ActiveSpec: c.activeSpec,
		Client:   sqlv1.NewSyncServiceClient(c.conn.Call("export")),
		Progress: func(phase string, done int64) { line.Show(phase + " " + cli.Count(done)) }}
	report, err := s.Run(ctx)
	line.Clear()
	if _, missing := errors.AsType[*export.MissingRowsError](err); missing {
		return cli.Fail("copy the files if you need those rows, then pass --force once to remove them", "%w", err)
	} else if err != nil {
		return err
	}
	return c.reportSync(store.String(), report)
}

func (c *sqlClient) activeSpec(ctx context.Context, app string) (*appv1.Spec, error) {
	r, err := appv1.NewAppServiceClient(c.conn.Call("export")).GetApp(ctx, &appv1.GetAppRequest{App: app})
	return r.GetApp().GetActive().GetSpec(), err
}

func (c *sqlClient) queryForSync(ctx context.Context, statement string, add func(*sqlv1.Row) error) error {
	line := c.NewLiveLine()
	defer line.Clear()
	var rows int64
	return c.stream(ctx, &sqlv1.StreamQueryRequest{Sql: statement}, func(r *sqlv1.StreamQueryResponse) error {
		for _, row := range r.Rows {
			err := add(row)
			if err != nil {
				return err
			}
		}
		rows += int64(len(r.Rows))
		line.Show("received " + queryProgress(rows, r.Stats))
		return nil
	})
}

func (c *sqlClient) reportSync(target string, r export.SyncReport) error {
	result := exportResult(target, r.Bytes, r.Rows, r.Columns)
	if r.Missed != nil {
		result["missed"] = r.Missed
		fmt.Fprintf(c.Err, "warning: rows that arrived from %s to %s may have expired before this run, and no run can "+
			"copy those; sync more often than rows expire\n", r.Missed.From.Format(time.RFC3339),
			r.Missed.To.Format(time.RFC3339))
	}
	result["days"], result["keptDays"], result["deletedDays"] = r.Written, r.Kept, r.Deleted
	result["expiredRows"], result["removedRows"], result["renamedColumns"] = r.ExpiredRows, r.RemovedRows, r.Renamed
	details := ""
	if r.Deleted > 0 {
		details += ", " + cli.Count(r.Deleted) + " deleted"
	}
	if r.RemovedRows > 0 {
		details += "; removed " + cli.Plural(r.RemovedRows, "row")
	}
	if r.ExpiredRows > 0 {
		details += "; kept " + cli.Plural(r.ExpiredRows, "expired row")
	}
	if r.IncompleteRows > 0 {
		details += "; _incomplete marks " + cli.Plural(r.IncompleteRows, "written row")
	}
	for _, name := range slices.Sorted(maps.Keys(r.Renamed)) {
		details += fmt.Sprintf("; the earlier values of %q are now in %q", name, r.Renamed[name])
	}
	return c.Resultf(result, "synced %s to %s: %s written (%s), %s unchanged%s", cli.Plural(r.Rows, "row"),
		cli.Plain(target), cli.Plural(r.Written, "day"), cli.BytesText(uint64(r.Bytes)), cli.Count(r.Kept), details)
}
