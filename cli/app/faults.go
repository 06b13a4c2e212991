package app

import (
	"strings"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func faultTable(faults []*appv1.FaultStats) [][]string {
	rows := [][]string{{"EVENT", "RECENT FAULT", ">SHARE", ">USUALLY", ">EVENTS", "?UNTIL"}}
	for _, f := range faults {
		usual := "-"
		if f.UsualShare != nil {
			usual = stats.Percent(*f.UsualShare)
		}
		rows = append(rows, []string{f.Event, stats.FaultText(f), stats.Percent(f.Share), usual,
			cli.Count(f.Count) + " of " + cli.Count(f.Total), cli.TimeText(f.EndTime)})
	}
	return rows
}

func droppedTable(dropped []*appv1.DroppedMembers) [][]string {
	rows := [][]string{{"EVENT", "UNDECLARED MEMBERS, NOT STORED"}}
	for _, d := range dropped {
		rows = append(rows, []string{d.Event, strings.Join(d.Names, ", ")})
	}
	return rows
}

func faultWarnings(faults []*appv1.FaultStats) (figures []cli.Figure) {
	for _, f := range faults {
		if f.Raised {
			figures = append(figures, cli.Figure{"warning", stats.FaultSentence(f)})
		}
	}
	return figures
}
