package app

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func explainCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var event string
	cmd := &cobra.Command{
		Use:   "explain APP ID",
		Short: "Show a past decision or list with its features and labels",
		Long: `Shows the decision on an event as it was made, with the rules and features of its version, and a timeline of
the labels and reviewers' verdicts that have arrived since. ID is the event's id, or for an event without one, the id of
its decision or list.

JSON output: the members of a decision, as in "granary app send", and event, data, time, arriveTime, owner, rules,
labels and repeats. A labelled event also has timeline, with the time, label, value and any amount of each change. A
list has the members of "granary app rank", candidates and filtered, and each of its items also position, sourceScore,
features and labels. A retracted event also has retracted and retractTime. A reviewed one has verdicts, each with time,
verdict, reviewer, reviewerName and note.`,
		Example:           "  granary app explain payments p17",
		Args:              cli.ExactArgs(2, "an app and the id of an event"),
		ValidArgsFunction: Complete(t, nil),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &appv1.ExplainDecisionRequest{App: args[0], Event: event, Id: args[1]}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).ExplainDecision(cmd.Context(), req)
			if err != nil {
				return err
			} else if a.JSON() {
				return a.PrintJSON(appjson.Explanation(req.Id, r))
			}
			return printExplanation(a, req.Id, r)
		},
	}
	cmd.Flags().StringVar(&event, "event", "", "`type` of the event, if several have the id")
	return cmd
}

func printExplanation(a *cli.App, id string, r *appv1.ExplainDecisionResponse) error {
	data := strings.NewReplacer("\n", " ", "\r", "", "\t", " ").Replace(r.Json)
	figures := []cli.Figure{{"event", r.Event + " " + id}, {"time", cli.TimeText(r.Time)}, {"owner", r.Owner},
		{"data", data}, {"labels", labelsText(r.Labels, "")}}
	if r.RetractTime != nil {
		figures = append(figures,
			cli.Figure{"retracted", cli.TimeText(r.RetractTime) + "; it counts in no feature, training set or backtest"})
	}
	if r.Repeats > 0 {
		figures = append(figures,
			cli.Figure{"note", cli.Plural(r.Repeats, "later event") + " had the same id; this is the first"})
	}
	if r.Ranking != nil {
		return printRanking(a, r.Ranking, r.Labels, figures)
	}
	d := r.Decision
	if d == nil {
		d = &appv1.Decision{Outcome: "none: the event was stored without a decision"}
	} else {
		figures = append(figures, cli.Figure{"version", fmt.Sprint(d.Version)})
	}
	err := printDecision(a, d, figures...)
	if err == nil {
		err = printTables(a, timelineRows(r.Timeline), verdictRows(r.Verdicts))
	}
	if err != nil || r.Decision == nil {
		return err
	}
	rules := [][]string{{"RULE", "MATCHED", "THEN", "WHEN"}}
	for _, rule := range r.Rules {
		matched, then := "no", spec.Effect(rule)
		if slices.Contains(d.Matched, rule.Name) || slices.Contains(d.Shadow.GetMatched(), rule.Name) {
			matched = "yes"
		} else if slices.Contains(d.Untrained, rule.Name) {
			matched = "no model yet"
		} else if slices.Contains(d.Failed, rule.Name) {
			matched = "failed"
		}
		if rule.Shadow {
			then += " (shadow)"
		}
		rules = append(rules, []string{rule.Name, matched, then, spec.OneLine(rule.When)})
	}
	if err := printTables(a, rules); err != nil {
		return err
	}
	fmt.Fprintln(a.Out)
	return printFeatures(a, d.Features, d.Row)
}

func timelineRows(timeline []*appv1.GivenLabel) [][]string {
	rows := [][]string{{"TIME", "LABEL", "VALUE", ">AMOUNT"}}
	for _, l := range timeline {
		amount := "-"
		if l.Amount != nil {
			amount = strconv.FormatFloat(*l.Amount, 'f', -1, 64)
		}
		rows = append(rows, []string{cli.TimeText(l.Time), l.Name, strconv.FormatBool(l.Value), amount})
	}
	return rows
}

func verdictRows(verdicts []*appv1.GivenVerdict) [][]string {
	rows := [][]string{{"TIME", "VERDICT", "REVIEWER", "NOTE"}}
	for _, v := range verdicts {
		rows = append(rows, []string{cli.TimeText(v.Time), v.Verdict, cmp.Or(v.ReviewerName, v.Reviewer), v.Note})
	}
	return rows
}

// labelsText describes the labels of a shown item, or for "" those of the event itself.
func labelsText(labels []*appv1.GivenLabel, item string) string {
	var texts []string
	for _, l := range labels {
		if l.Item == item {
			texts = append(texts, fmt.Sprintf("%s is %t since %s", l.Name, l.Value, cli.TimeText(l.Time)))
		}
	}
	return strings.Join(texts, ", ")
}
