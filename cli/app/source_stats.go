package app

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func sourceTable(sources []*appv1.SourceStats) [][]string {
	rows := [][]string{{"SOURCE", "TYPE", "OUTCOME", ">ITEMS", "?LATEST"}}
	for _, s := range sources {
		if len(s.Counts) == 0 {
			rows = append(rows, []string{s.Name, "-", "-", "0", "-"})
		}
		byType := func(a, b *appv1.SourceCount) int {
			return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Outcome, b.Outcome))
		}
		for _, c := range slices.SortedFunc(slices.Values(s.Counts), byType) {
			rows = append(rows,
				[]string{s.Name, cli.Dash(cli.Plain(c.Type)), c.Outcome, cli.Count(c.Count), cli.TimeText(c.LastTime)})
		}
	}
	return rows
}

func sourceWarnings(app string, sources []*appv1.SourceStats) (figures []cli.Figure) {
	for _, s := range sources {
		if s.Verify != "" && s.Secrets == 0 {
			figures = append(figures, cli.Figure{"no secret", fmt.Sprintf(
				"source %s refuses every webhook; run granary app secret %s %[1]s < FILE", s.Name, app)})
		}
	}
	return figures
}
