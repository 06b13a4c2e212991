package app

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func labelCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var negative bool
	var item string
	cmd := &cobra.Command{
		Use:   "label APP LABEL ID",
		Short: "Label an event, or an item of a list",
		Long: `Sends the event LABEL_label, and returns when the entities have it. It replaces an earlier value. If no event
has the id, the label applies once one arrives. For files, use "granary import app APP LABEL_label FILE".

JSON output: id, value, and with --item, item.`,
		Example: `  granary app label payments fraud p17
  granary app label payments fraud p17 --false
  granary app label store clicked list7 --item tent`,
		Args:              cli.ExactArgs(3, "an app, a label and the id of an event"),
		ValidArgsFunction: Complete(t, func(s *appv1.Spec) []string { return spec.Names(s.GetLabels()) }),
		RunE: func(cmd *cobra.Command, args []string) error {
			event := map[string]any{spec.LabelIDField: args[2], spec.LabelValueField: !negative}
			subject := args[2]
			if cmd.Flags().Changed("item") {
				event[spec.LabelItemField], subject = item, item+" in "+args[2]
			}
			text, _ := json.Marshal(event) // it cannot fail
			req := &appv1.SendEventsRequest{App: args[0], Event: spec.LabelEvent(args[1]), Events: []string{string(text)},
				WaitAll: true}
			conn := t.For(cmd)
			client := appv1.NewAppServiceClient(conn)
			_, err := client.SendEvents(cmd.Context(), req)
			if err != nil && cli.AsFailure(err).Reason == answer.UnknownEvent {
				f := cli.AsFailure(err)
				app, _ := fetch(cmd.Context(), conn, args[0]) // only for a suggestion
				f.Problem, f.Fields = spelling.Unknown("label", args[1], spec.Names(Newest(app).GetSpec().GetLabels())), nil
				return f
			} else if err != nil {
				return err
			}
			// The label is stored, so other failures do not matter. A publisher may not explain.
			r, err := client.ExplainDecision(cmd.Context(), &appv1.ExplainDecisionRequest{App: args[0], Id: args[2]})
			if err != nil && cli.AsFailure(err).HasCode(codes.NotFound) {
				fmt.Fprintf(a.Err, "warning: no event has the id %q; the label applies if one arrives\n", args[2])
			} else if item != "" && r.GetRanking() != nil && plan.ShownIndex(r.Ranking, plan.ItemHash(item)) < 0 {
				fmt.Fprintf(a.Err, "warning: the list has no item %q, so the label has no effect\n", item)
			}
			return a.Resultf(event, "%s is %t for %s", args[1], !negative, cli.Plain(subject))
		},
	}
	cmd.Flags().BoolVar(&negative, "false", false, "say that the label does not apply")
	cmd.Flags().StringVar(&item, "item", "", "`key` of a shown item; ID is then that of its list")
	return cmd
}
