package app

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset/tabular"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const scanTimeout = 10 * time.Minute

// allowScan raises the default timeout for a request that may search all history.
func allowScan(cmd *cobra.Command, t *cli.Target) {
	if !cmd.Flags().Changed("timeout") {
		t.Timeout = max(t.Timeout, scanTimeout)
	}
}

func retractCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	var owner string
	cmd := &cobra.Command{
		Use:   "retract APP EVENT ID...",
		Short: "Take events or labels out of features and training",
		Long: `Retracts stored events, and returns once no feature counts them. Their decisions stay explainable, and a retry
does not bring them back. For labels, EVENT is LABEL_label and ID is that of the labelled event; if another event gave
the label (by:), retract that event. The command can be repeated. It fails if an id is unknown, after retracting the
others. If several owners have an id, it retracts nothing and lists them; choose one with --owner. For a file, use
"granary import undo". A retraction does not change the state of an actor, so it names those that have had the events.

JSON output: the lists of ids retracted, alreadyRetracted and unknown, and incompleteKeys. If there are such actors,
also actors and moreActors.`,
		Example: `  granary app retract payments payment p17 p18 --yes
  granary app retract payments fraud_label p17 --yes`,
		Args:              argsBetween(3, math.MaxInt, "an app, a type of event and one or more ids"),
		ValidArgsFunction: Complete(t, EventNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			ids := args[2:]
			if !yes {
				return cli.Usage(cmd, "retracting %s cannot be undone; add --yes to confirm", cli.Plural(len(ids), "event"))
			}
			allowScan(cmd, t)
			stop := a.Waiting(cmd.Context(), "finding the events, and waiting until every entity has removed them")
			r, err := client.RetractOwned(cmd.Context(), t.For(cmd), args[0], args[1], owner, ids...)
			stop()
			if err != nil {
				f := cli.AsFailure(err)
				if f.Reason == registry.AmbiguousID {
					f.Next = "repeat the command for that id with --owner ENTITY/KEY"
				}
				return f
			}
			return printRetraction(a, args[1], r)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the retraction; required")
	cmd.Flags().StringVar(&owner, "owner", "", "retract only the events of the owner with this `name`, as ENTITY/KEY")
	return cmd
}

func printRetraction(a *cli.App, event string, r *appv1.RetractEventsResponse) error {
	WarnOfIncompleteKeys(a, int(r.IncompleteKeys))
	WarnOfActors(a, r.Actors, r.MoreActors)
	view := map[string]any{"retracted": orEmpty(r.Retracted), "alreadyRetracted": orEmpty(r.AlreadyRetracted),
		"unknown": orEmpty(r.Unknown), "incompleteKeys": r.IncompleteKeys, "events": r.Events}
	if len(r.Actors) > 0 {
		view["actors"], view["moreActors"] = r.Actors, r.MoreActors
	}
	err := a.Result(view, RetractedText(int(r.Events), len(r.AlreadyRetracted)))
	if err != nil || len(r.Unknown) == 0 {
		return err
	}
	hint := "check the ids; if the event declares no id, give its decision's; an event that arrives later will count"
	return cli.Fail(hint, "app retract: no stored %s has the id %s", event, cli.Plain(tabular.List(r.Unknown)))
}

// RetractedText reports the numbers of events that were retracted now and before.
func RetractedText(now, before int) string {
	text := "retracted " + cli.Plural(now, "event")
	if before > 0 {
		text += " (" + cli.Count(before) + " already retracted)"
	}
	return text
}

// WarnOfIncompleteKeys reports the keys, if any, that a retraction could not recompute.
func WarnOfIncompleteKeys(a *cli.App, keys int) {
	if keys > 0 {
		fmt.Fprintf(a.Err, "warning: up to %s could not be recomputed from history; the affected features read as "+
			"incomplete\n", cli.Plural(keys, "key"))
	}
}

// WarnOfActors reports the actors, if any, that have received or sent retracted events.
func WarnOfActors(a *cli.App, names []string, more bool) {
	if len(names) == 0 {
		return
	}
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = cli.Plain(cli.ShellQuote(name))
	}
	list := strings.Join(quoted, ", ")
	if more {
		list += ", and more"
	}
	fmt.Fprintln(a.Err, "warning: a retraction does not change the state of an actor; correct those that have had the "+
		"events with granary app call:", list)
	fmt.Fprintln(a.Err, "warning: the events they have sent stay; a retry of a retracted event's dead letter, or a new "+
		"import of it, would call them again")
}
