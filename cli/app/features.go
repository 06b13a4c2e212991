package app

import (
	"fmt"
	"math"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type featuresView struct {
	Key         string         `json:"key"`
	Version     uint32         `json:"version"`
	Features    map[string]any `json:"features"`
	Approximate []string       `json:"approximate,omitempty"`
	Incomplete  []string       `json:"incomplete,omitempty"`
	Cut         []string       `json:"cut,omitempty"`
}

func viewOfRow(key string, version uint32, names []string, row *appv1.FeatureRow) featuresView {
	v := featuresView{Key: key, Version: version, Features: map[string]any{}}
	for i, name := range names {
		v.Features[name] = plan.FromProto(row.Values[i])
	}
	for _, i := range row.Approximate {
		v.Approximate = append(v.Approximate, names[i])
	}
	for _, i := range row.Incomplete {
		v.Incomplete = append(v.Incomplete, names[i])
	}
	for _, i := range row.Cut {
		v.Cut = append(v.Cut, names[i])
	}
	return v
}

// addRows adds a row for each feature, after some leading cells. Values are JSON, so that "null" differs from null.
func (v featuresView) addRows(table *cli.Table, names []string, leading ...string) error {
	for _, name := range names {
		text, err := cli.JSONText(v.Features[name], "")
		if err != nil {
			return err
		}
		switch {
		case slices.Contains(v.Cut, name):
			text += " (cut)"
		case slices.Contains(v.Incomplete, name):
			text += " (incomplete)"
		case slices.Contains(v.Approximate, name):
			text += " (approximate)"
		}
		if err := table.Row(slices.Concat(leading, []string{name, text})...); err != nil {
			return err
		}
	}
	return nil
}

func getCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var at string
	cmd := &cobra.Command{
		Use:   "get APP ENTITY KEY...",
		Short: "Read the features of one or more keys",
		Long: `Reads features now, or with windows that end at a past event time. Write a composite key as A/B, with "/" and
"%" in its parts as %2F and %25. Without events, counts and sums are 0, and the rest is null.

A value is approximate if it was estimated from tiles, and incomplete if its window reaches events that have expired.
It is cut, and also incomplete, if it is a truncated text or has overflowed; a rule that uses it fails.

JSON output, one object per line: key, version, features, approximate, incomplete, cut.`,
		Example: `  granary app get payments card c1 c2
  granary app get payments card_merchant c1/grocer --at 2026-03-02T12:00:00Z`,
		Args:              argsBetween(3, math.MaxInt, "an app, an entity and at least one key"),
		ValidArgsFunction: Complete(t, entityNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &appv1.GetFeaturesRequest{App: args[0], Entity: args[1], Keys: args[2:]}
			if moment, err := cli.TimeFlag(cmd, "at", at); err != nil {
				return err
			} else if !moment.IsZero() {
				req.At = timestamppb.New(moment)
			}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).GetFeatures(cmd.Context(), req)
			if err != nil {
				return suggestActor(cmd, t, req, cli.AsFailure(err))
			}
			table := a.NewTable("KEY", "FEATURE", "VALUE")
			for i, row := range r.Rows {
				if v := viewOfRow(req.Keys[i], r.Version, r.Features, row); a.JSON() {
					err = a.PrintJSONLine(v)
				} else {
					err = v.addRows(table, r.Features, v.Key)
				}
				if err != nil {
					return err
				}
			}
			return table.Flush()
		},
	}
	cmd.Flags().StringVar(&at, "at", "", "event `time` at which the windows end, or an age such as 2d (default: now)")
	return cmd
}

// suggestActor names the command that reads an actor, if a request has taken one for an entity.
func suggestActor(cmd *cobra.Command, t *cli.Target, req *appv1.GetFeaturesRequest, f *cli.Failure) error {
	if f.Reason != registry.UnknownEntity {
		return f
	}
	app, _ := fetch(cmd.Context(), t.For(cmd), req.App) // a failure keeps the general hint
	if declaresActor(app, req.Entity) {
		f.Next = "read an actor with: " + cli.Plain(commandLine("app actor", req.App, req.Entity+"/"+req.Keys[0]))
	}
	return f
}

func previewCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var why []string
	var variant string
	cmd := &cobra.Command{
		Use:   "preview APP EVENT JSON",
		Short: "Show the features and the decision or list for an event",
		Long: `Shows the features of an event's entities at its time, its derived values, and what the app would decide or
rank; - is standard input. The event is not stored and does not count.

JSON output: version, features, approximate, incomplete, cut, and for a decided event the other members of a decision,
as in "granary app send". A ranked event has those of "granary app rank", and missing (key, reasons, score, causes).`,
		Example: `  granary app preview payments payment '{"card":"c1","merchant":"games","cents":9900}'
  granary app preview store home '{"visitor":"ada"}' --why lamp`,
		Args:              cli.ExactArgs(3, "an app, a type of event and one JSON object"),
		ValidArgsFunction: Complete(t, EventNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			event, err := readEvent(cmd, a, args[2])
			if err != nil {
				return err
			}
			req := &appv1.PreviewEventRequest{App: args[0], Event: args[1], Json: event, Why: why, Variant: variant}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).PreviewEvent(cmd.Context(), req)
			if err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintJSON(appjson.Preview(r))
			} else if r.Ranking != nil {
				return printPreviewedRanking(a, r)
			} else if r.Decision != nil {
				if err := printDecision(a, r.Decision); err != nil {
					return err
				}
				fmt.Fprintln(a.Out)
			}
			return printFeatures(a, r.Features, r.Row)
		},
	}
	cmd.Flags().StringArrayVar(&why, "why", nil, "explain why the list lacks the item with this `key` (repeatable)")
	cmd.Flags().StringVar(&variant, "variant", "", "`name` of the variant that ranks the list (default: as split)")
	return cmd
}

func printFeatures(a *cli.App, names []string, row *appv1.FeatureRow) error {
	table := a.NewTable("FEATURE", "VALUE")
	if err := viewOfRow("", 0, names, row).addRows(table, names); err != nil {
		return err
	}
	return table.Flush()
}
