package app

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// printProgress prints how far an app's subscriptions and timers have come.
func printProgress(a *cli.App, s *appv1.GetAppStatsResponse) error {
	rows := [][]string{{"SUBSCRIPTION", "STREAM", "FEEDS", "STATE", ">LAG", ">DEAD", "REASON"}}
	for _, f := range s.Subscriptions {
		lag := time.Duration(f.LagSeconds) * time.Second
		rows = append(rows, []string{f.Name, cli.Dash(f.Stream), cmp.Or(f.Event, "source "+f.Source), f.State,
			lag.String(), cli.Count(f.DeadLettered), cli.Dash(cli.Plain(f.Reason))})
	}
	err := printTables(a, rows)
	if err != nil || s.Timers == nil {
		return err
	}
	return a.PrintFigures(timerFigures(s.Timers)...)
}

func timerFigures(t *appv1.TimerStatus) []cli.Figure {
	figures := []cli.Figure{{}, {"timers", cli.Count(t.Due) + " due"}}
	if overdue := time.Duration(t.OverdueSeconds) * time.Second; overdue > 0 {
		figures = append(figures, cli.Figure{"overdue", "by up to " + overdue.String()})
	}
	if t.Held != "" {
		figures = append(figures, cli.Figure{"held", cli.Plain(t.Held)})
	}
	if t.Dropped > 0 {
		figures = append(figures, cli.Figure{"dropped", cli.Count(t.Dropped) + "; the latest: " + cli.Plain(t.DropReason)})
	}
	if t.Unstarted > 0 {
		figures = append(figures,
			cli.Figure{"not started", cli.Count(t.Unstarted) + "; the latest: " + cli.Plain(t.UnstartedReason)})
	}
	return figures
}
