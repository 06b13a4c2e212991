package app

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func feedTable(feeds []*appv1.Feed) [][]string {
	rows := [][]string{{"FEED", "TIME", ">ROWS", ">ADDED", ">CHANGED", ">REMOVED", "DETAILS"}}
	for _, f := range feeds {
		added, changed := "-", "-"
		if f.Changes != nil {
			added, changed = cli.Count(f.Changes.Added), cli.Count(f.Changes.Changed)
		}
		rows = append(rows, []string{cli.Plain(f.File), cli.TimeText(f.Time), cli.Count(f.Rows), added, changed,
			cli.Count(f.Removed), cli.Dash(cli.Plain(feedDetails(f)))})
	}
	return rows
}

func feedDetails(f *appv1.Feed) string {
	if f.Problem != "" {
		return f.Problem
	}
	var counts []string
	for _, feature := range f.Changes.GetFeatures() {
		counts = append(counts, fmt.Sprintf("%s %s", feature.Name, cli.Count(feature.Count)))
	}
	return strings.Join(counts, ", ")
}
