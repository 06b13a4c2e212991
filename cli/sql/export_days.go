package sql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/export"
	"github.com/granary-dev/granary/persistence/archive/location"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// byDay reports whether the export goes to a directory or a bucket.
func (e *exportFlags) byDay() bool {
	info, err := os.Stat(e.path)
	return strings.HasSuffix(e.path, "/") || strings.Contains(e.path, "://") || err == nil && info.IsDir()
}

func (c *sqlClient) exportDays(ctx context.Context, request *sqlv1.StreamQueryRequest, e *exportFlags) error {
	store, err := location.OpenForExport(e.path)
	if err == nil {
		err = export.CheckUnsynced(ctx, store) // a wrong bucket or credential also fails before the query
	}
	if err != nil {
		return err
	}
	var days *export.Days
	spool, err := c.spool(ctx, request, e, func(r *sqlv1.StreamQueryResponse) (err error) {
		if days == nil {
			days, err = export.NewDays(store, r.Columns, e.dayOf)
		}
		if err == nil && len(r.Rows) > 0 {
			_, err = days.DayOf(r.Rows[0])
		}
		return err
	})
	if err != nil {
		return err
	}
	defer spool.Close()
	days.Replace, days.AllowLoss = e.force, e.allowLoss
	line := c.NewLiveLine()
	report, err := spool.WriteDays(ctx, days, func(phase string, rows int64) {
		line.Show(fmt.Sprintf("%s row %s of %s", phase, cli.Count(rows+1), cli.Count(spool.Rows())))
	})
	line.Clear()
	if _, loses := errors.AsType[export.LossError](err); loses {
		return cli.Fail("start the range at midnight, use --sync in a new directory to keep expired rows and the values of "+
			"edited features, or pass --allow-loss", "%w", err)
	}
	if err != nil && report.Files > 0 {
		return fmt.Errorf("only %s written; repeat the export with --force: %w", cli.Plural(report.Files, "day"), err)
	} else if err != nil {
		return err
	}
	c.warnOfLostDigits(spool)
	if len(report.Unshared) > 0 {
		fmt.Fprintf(c.Err, "warning: not all days have the columns %q; merge the schemas when you read them, as with "+
			"union_by_name in DuckDB, or export all days again\n", report.Unshared)
	}
	return c.reportDays(store.String(), spool, report)
}

func (c *sqlClient) reportDays(target string, spool *export.Spool, report export.DaysReport) error {
	result := exportResult(target, report.Bytes, spool.Rows(), spool.Columns())
	result["days"], result["keptDays"] = report.Files, report.Kept
	if len(report.Losses) > 0 {
		result["losses"] = report.Losses
	}
	kept := ""
	if report.Kept > 0 {
		kept = ", and kept " + cli.Plural(report.Kept, "other day")
	}
	if report.Widened > 0 {
		kept += "; converted " + cli.Plural(report.Widened, "day") + " to the new column types"
	}
	return c.Resultf(result, "wrote %s of %s to %s (%s)%s", cli.Plural(spool.Rows(), "row"),
		cli.Plural(report.Files, "day"), cli.Plain(target), cli.BytesText(uint64(report.Bytes)), kept)
}
