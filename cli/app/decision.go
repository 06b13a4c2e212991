package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const decisionFields = "id, outcome, rule, scores, features, contributions, shadow, version, and if they apply\n" +
	"listed, stopped, holdout, points, lookups, matched, failed, approximate, incomplete, cut, degraded and unavailable"

func decidingRule(d *appv1.Decision) string {
	if d.Listed != "" {
		return d.Rule + " (" + d.Listed + ")"
	}
	return d.Rule
}

func holdoutText(h *appv1.Holdout) string {
	if h == nil {
		return ""
	}
	return fmt.Sprintf("instead of %s by %s, with weight %.6g", h.Outcome, h.Rule, h.Weight)
}

// notesText has the points of a decision, whether it stopped its event or held it out, and which values were cut.
func notesText(d *appv1.Decision) string {
	var notes []string
	if d.Points != nil {
		notes = append(notes, "points: "+pointsText(d))
	}
	if d.Stopped {
		notes = append(notes, "stopped")
	}
	if d.Holdout != nil {
		notes = append(notes, "held out from "+d.Holdout.Outcome)
	}
	for _, i := range d.Row.GetCut() {
		notes = append(notes, d.Features[i]+" is cut")
	}
	return strings.Join(notes, ", ")
}

func pointsText(d *appv1.Decision) string {
	if d.Points == nil {
		return ""
	}
	return fmt.Sprint(*d.Points)
}

func stoppedText(d *appv1.Decision) string {
	if !d.Stopped {
		return ""
	}
	return "yes, so it counts as genuine only with a label"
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
	titles := []string{"ID", "OUTCOME", "RULE", "?SCORES", "?SHADOW"}
	if slices.ContainsFunc(decisions, func(d *appv1.Decision) bool { return notesText(d) != "" }) {
		titles = append(titles, "NOTES")
	}
	table := a.NewTable(titles...)
	for _, d := range decisions {
		outcome := cli.Dash(d.Outcome)
		if len(d.Unavailable) > 0 {
			outcome += " (degraded)"
		}
		cells := []string{cli.Dash(d.Id), outcome, cli.Dash(decidingRule(d)), cli.Dash(scoresText(d)),
			cli.Dash(shadowOutcome(d)), cli.Dash(notesText(d))}
		err := table.Row(cells[:len(titles)]...)
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

// printDecision prints all of a decision but its features, after some other figures.
func printDecision(a *cli.App, d *appv1.Decision, first ...cli.Figure) error {
	figures := append(first, []cli.Figure{{"outcome", d.Outcome}, {"rule", decidingRule(d)}, {"points", pointsText(d)},
		{"stopped", stoppedText(d)}, {"held out", holdoutText(d.Holdout)}, {"scores", scoresText(d)},
		{"shadow", shadowOutcome(d)}, {"failed rules", strings.Join(failedRules(d), ", ")},
		{"no model yet", strings.Join(d.Untrained, ", ")}, {"unavailable", strings.Join(d.Unavailable, ", ")}}...)
	err := printFigures(a, figures)
	if err != nil {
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
	lookups := [][]string{{"LIST", "KEY", "ENTRY", "VALUES"}}
	for _, l := range d.Lookups {
		values := valuesText(string(appjson.LookupValues(l).Close()))
		lookups = append(lookups, []string{l.List, l.Key, cli.Dash(l.Entry), values})
	}
	return printTables(a, rows, lookups)
}

// printFigures escapes the values, and leaves out the empty ones.
func printFigures(a *cli.App, figures []cli.Figure) error {
	for i := range figures {
		figures[i][1] = cli.Plain(figures[i][1])
	}
	return a.PrintFigures(slices.DeleteFunc(figures, func(f cli.Figure) bool { return f[1] == "" })...)
}
