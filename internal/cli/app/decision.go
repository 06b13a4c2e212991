package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const decisionFields = "id, outcome, rule, scores, features, contributions, shadow, version, and if they apply\n" +
	"listed, matched, failed, approximate, incomplete, degraded and unavailable"

func decidingRule(d *appv1.Decision) string {
	if d.Listed != "" {
		return d.Rule + " (" + d.Listed + ")"
	}
	return d.Rule
}

func scoresText(d *appv1.Decision) string {
	texts := make([]string, len(d.Scores))
	for i, s := range d.Scores {
		if texts[i] = s.Model + " null"; s.Value != nil {
			texts[i] = fmt.Sprintf("%s %.6g", s.Model, *s.Value)
		}
		if s.Shadow {
			texts[i] += " (shadow)"
		}
	}
	return strings.Join(texts, ", ")
}

func shadowOutcome(d *appv1.Decision) string {
	if d.Shadow.GetRule() == "" {
		return d.Shadow.GetOutcome()
	}
	return d.Shadow.Outcome + " by " + d.Shadow.Rule
}

// printDecisions prints a row for each event.
func printDecisions(a *cli.App, decisions []*appv1.Decision) error {
	table := a.NewTable("ID", "OUTCOME", "RULE", "?SCORES", "?SHADOW")
	for _, d := range decisions {
		outcome := cli.Dash(d.Outcome)
		if len(d.Unavailable) > 0 {
			outcome += " (degraded)"
		}
		err := table.Row(cli.Dash(d.Id), outcome, cli.Dash(decidingRule(d)), cli.Dash(scoresText(d)),
			cli.Dash(shadowOutcome(d)))
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

// printDecision prints all of a decision but its features, after some other figures.
func printDecision(a *cli.App, d *appv1.Decision, first ...cli.Figure) error {
	figures := append(first, []cli.Figure{{"outcome", d.GetOutcome()}, {"rule", decidingRule(d)},
		{"scores", scoresText(d)}, {"shadow", shadowOutcome(d)}, {"failed rules", strings.Join(d.Failed, ", ")},
		{"unavailable", strings.Join(d.Unavailable, ", ")}}...)
	for i := range figures {
		figures[i][1] = cli.Plain(figures[i][1])
	}
	if err := a.PrintFigures(slices.DeleteFunc(figures, func(f cli.Figure) bool { return f[1] == "" })...); err != nil {
		return err
	}
	rows := [][]string{{"MODEL", "INPUT", "VALUE", ">EFFECT"}}
	for _, c := range d.Contributions {
		value, err := cli.JSONText(plan.FromProto(c.Value), "")
		if err != nil {
			return err
		}
		rows = append(rows, []string{c.Model, c.Feature, value, fmt.Sprintf("%+.3f", c.Effect)})
	}
	return printTables(a, rows)
}
