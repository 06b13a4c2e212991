package app

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func rankCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var fresh bool
	cmd := &cobra.Command{
		Use:   "rank APP EVENT JSON",
		Short: "Get a ranked list of items",
		Long: `Stores an event that the app ranks, and prints its list. The items count as shown. JSON has the event's fields,
and optionally "items" with your own candidates, "limit", and "pageToken" or "offset"; - is standard input.

JSON output: id, variant, items (key, score, source, and explored or pinned if true), version, and if they apply
fallback, failed, degraded, unavailable, offset, ignored, nextPageToken and duplicate.`,
		Example: `  granary app rank store home '{"visitor":"ada","limit":5}'
  granary app rank store home '{"visitor":"ada","items":["tent","stove"]}'`,
		Args:              cli.ExactArgs(3, "an app, a type of event and one JSON object"),
		ValidArgsFunction: Complete(t, func(s *appv1.Spec) []string { return spec.Names(s.GetRank()) }),
		RunE: func(cmd *cobra.Command, args []string) error {
			event, err := readEvent(cmd, a, args[2])
			if err != nil {
				return err
			}
			req := &appv1.RankRequest{App: args[0], Event: args[1], Json: event, RequestId: rand.Text(), Fresh: fresh}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).Rank(cmd.Context(), req)
			if err != nil {
				return err
			} else if a.JSON() {
				return a.PrintJSON(appjson.Ranked(r))
			}
			figures := []cli.Figure{{"id", r.Ranking.Id}}
			if r.Duplicate {
				figures = append(figures, cli.Figure{"note", "the id was sent before; this is its stored list"})
			}
			return printRanking(a, r.Ranking, nil, figures)
		},
	}
	cmd.Flags().BoolVar(&fresh, "fresh", false, "read every item instead of using the node's copies")
	return cmd
}

// printRanking prints a list after some other figures, with the features that an explanation has.
func printRanking(a *cli.App, r *appv1.Ranking, labels []*appv1.GivenLabel, figures []cli.Figure) error {
	fallback := ""
	if r.Fallback {
		fallback = "ranked by source.score, because a model is untrained or unavailable"
	}
	err := printFigures(a, append(figures, []cli.Figure{{"version", fmt.Sprint(r.Version)}, {"variant", r.Variant},
		{"candidates", fmt.Sprintf("%d examined, %d filtered out", r.Candidates, r.Filtered)}, {"fallback", fallback},
		{"failed", strings.Join(r.Failed, ", ")}, {"unavailable", strings.Join(r.Unavailable, ", ")},
		{"ignored", strings.Join(r.Ignored, ", ")}, {"next page", r.NextPageToken}}...))
	if err != nil {
		return err
	}
	err = printTables(a, itemRows(r, labels))
	if err != nil || len(r.Features) == 0 {
		return err
	}
	fmt.Fprintln(a.Out)
	table := a.NewTable("ITEM", "FEATURE", "VALUE")
	for _, item := range r.Items {
		err = viewOfRow("", 0, r.Features, item.Row).addRows(table, r.Features, item.Key)
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

func printPreviewedRanking(a *cli.App, r *appv1.PreviewEventResponse) error {
	err := printRanking(a, r.Ranking, nil, nil)
	if err != nil {
		return err
	}
	rows := [][]string{{"MISSING", ">SCORE", "REASON"}}
	causes := [][]string{{"MISSING", "CLAUSE", "CAUSE"}}
	for _, m := range r.Missing {
		score := "-"
		if m.Score != nil {
			score = fmt.Sprintf("%.6g", *m.Score)
		}
		rows = append(rows, []string{m.Key, score, strings.Join(m.Reasons, ", ")})
		for _, c := range m.Causes {
			causes = append(causes, []string{m.Key, c.Clause, c.Detail})
		}
	}
	err = printTables(a, rows, causes)
	if err != nil || len(r.Features) == 0 {
		return err
	}
	fmt.Fprintln(a.Out)
	return printFeatures(a, r.Features, r.Row)
}

func itemRows(r *appv1.Ranking, labels []*appv1.GivenLabel) [][]string {
	rows := [][]string{{"POSITION", "ITEM", ">SCORE", "SOURCE"}}
	if len(labels) > 0 {
		rows[0] = append(rows[0], "LABELS")
	}
	for i, item := range r.Items {
		score, source := "null", item.Source
		if item.Score != nil {
			score = fmt.Sprintf("%.6g", *item.Score)
		}
		if item.Explored {
			source += " (explored)"
		}
		row := []string{fmt.Sprint(int(r.Offset) + i + 1), item.Key, score, source, cli.Dash(labelsText(labels, item.Key))}
		rows = append(rows, row[:len(rows[0])])
	}
	return rows
}
