package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// revenueTimeout bounds what revenue adds to app show without --revenue.
const revenueTimeout = 3 * time.Second

// addRevenue measures an app's revenue, if it has any. Unless wait is set, it only notes a failure in the view.
func (v *showView) addRevenue(ctx context.Context, a *cli.App, t *cli.Target, app *appv1.App, wait bool,
) (*appv1.RevenueReport, error) {
	if !spec.HasRevenue(app.Active.GetSpec()) {
		if wait {
			return nil, cli.Fail("add revenue: {orders: EVENT.FIELD} to a ranking", "app show: %s measures no revenue", app.Name)
		}
		return nil, nil
	}
	report, err := measureRevenue(ctx, a, t, app.Name, wait)
	switch {
	case err == nil:
		v.Revenue = stats.JSON(report)
	case wait || ctx.Err() != nil:
		return nil, err
	default:
		v.RevenueError = err.Error()
	}
	return report, nil
}

// measureRevenue gives up after revenueTimeout unless wait is set.
func measureRevenue(ctx context.Context, a *cli.App, t *cli.Target, app string, wait bool,
) (*appv1.RevenueReport, error) {
	conn, err := t.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	tooLong := errors.New("reading the lists and orders takes longer; pass --revenue to wait for it")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if !wait {
		timer := time.AfterFunc(revenueTimeout, func() { cancel(tooLong) })
		defer timer.Stop()
	}
	line := a.NewLiveLine()
	defer line.Clear()
	stream, err := appv1.NewRevenueServiceClient(conn).MeasureRevenue(ctx, &appv1.MeasureRevenueRequest{App: app})
	for err == nil {
		var res *appv1.MeasureRevenueResponse
		res, err = stream.Recv()
		if res.GetReport() != nil {
			return res.Report, nil
		} else if err == nil {
			line.Show("revenue: read " + cli.Plural(res.Read, "record"))
		}
	}
	if errors.Is(context.Cause(ctx), tooLong) {
		return nil, tooLong
	}
	return nil, conn.Failure("app show", err)
}

// printRevenue prints the part of a report, which may be nil, that is about one experiment.
func printRevenue(a *cli.App, e *appv1.Experiment, report *appv1.RevenueReport) error {
	for _, r := range report.GetExperiments() {
		if r.Id != e.Id {
			continue
		}
		unit := strings.ToUpper(e.Split)
		rows := [][]string{{"REVENUE", "VARIANT", ">AMOUNT", ">EVENTS", ">STORED " + unit + "S", ">PER " + unit,
			"DIFFERENCE (95% INTERVAL)"}}
		for _, c := range r.Currencies {
			rows = append(rows, revenueRows(c)...)
		}
		err := printTables(a, rows)
		notes := revenueNotes(r, e.Split)
		if err != nil || len(notes) == 0 {
			return err
		}
		return a.PrintFigures(append([]cli.Figure{{}}, notes...)...)
	}
	return nil
}

func revenueRows(c *appv1.CurrencyRevenue) (rows [][]string) {
	digits := monetary.Digits(c.Currency)
	verb := fmt.Sprintf(".%df", digits+1)
	add := func(measure string, v *appv1.VariantRevenue, sum float64, events int64, difference *appv1.Estimate) {
		amount := strings.TrimSpace(fmt.Sprintf("%.*f %s", digits, sum, cli.Plain(c.Currency)))
		mean := "-"
		if v.Units > 0 {
			mean = fmt.Sprintf("%"+verb, sum/float64(v.Units))
		}
		rows = append(rows, []string{measure, cli.Dash(v.Name), amount, cli.Count(events), cli.Count(v.Units), mean,
			estimateText("%+"+verb, difference)})
	}
	for _, v := range c.Variants {
		add("ordered", v, v.Ordered, v.Orders, nil)
	}
	for _, v := range c.Variants {
		add("refunded", v, v.Refunded, v.Refunds, nil)
	}
	for _, v := range c.Variants {
		add("net", v, v.Net.Sum, v.Orders+v.Refunds, v.Net.PerUnitDifference)
	}
	return rows
}

func revenueNotes(r *appv1.ExperimentRevenue, unit string) (notes []cli.Figure) {
	if len(r.Currencies) == 0 {
		notes = append(notes, cli.Figure{"revenue", "no order has followed a list of its " + unit})
	}
	for _, c := range r.Currencies {
		measure := "net revenue"
		if len(r.Currencies) > 1 {
			measure += " (" + cmp.Or(cli.Plain(c.Currency), "no currency") + ")"
		}
		for _, v := range c.Variants {
			if text := verdictTexts[v.Net.Verdict]; text != "" {
				notes = append(notes, cli.Figure{"revenue", fmt.Sprintf(text, v.Name, c.Variants[0].Name, measure, unit)})
			}
		}
	}
	for _, o := range r.Omitted {
		notes = append(notes, cli.Figure{"left out", o.Description + ": " + cli.Count(o.Count)})
	}
	return notes
}
