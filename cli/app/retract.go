package app

import (
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/retract"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset/tabular"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const scanTimeout = 10 * time.Minute

// ActorsRemedy is the way to retract the events that actors have had.
const ActorsRemedy = "take the events out of their states with granary app call, and repeat the command with " +
	"--actors-corrected"

// allowScan raises the default timeout for a request that may search all history.
func allowScan(cmd *cobra.Command, t *cli.Target) {
	if !cmd.Flags().Changed("timeout") {
		t.Timeout = max(t.Timeout, scanTimeout)
	}
}

func retractCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	req := &appv1.RetractEventsRequest{}
	cmd := &cobra.Command{
		Use:   "retract APP EVENT ID...",
		Short: "Take events or labels out of features and training",
		Long: `Retracts stored events, and returns once no feature counts them. Their decisions stay explainable, and a retry
does not bring them back. For labels, EVENT is LABEL_label and ID is that of the labelled event; if another event gave
the label (by:), retract that event. The command can be repeated. It fails if an id is unknown, after retracting the
others. If several owners have an id, it retracts nothing and lists them; choose one with --owner. For a file, use
"granary import undo".

A retraction cannot change the state of an actor. If actors have had the events, it names them and changes nothing.
Correct them with "granary app call", and then pass --actors-corrected.

JSON output: the lists of ids retracted, alreadyRetracted and unknown, and incompleteKeys. If there are such actors,
also actors and moreActors.`,
		Example: `  granary app retract payments payment p17 p18 --yes
  granary app retract payments fraud_label p17 --yes`,
		Args:              argsBetween(3, math.MaxInt, "an app, a type of event and one or more ids"),
		ValidArgsFunction: Complete(t, EventNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.App, req.Event, req.Ids = args[0], args[1], args[2:]
			if !yes {
				return cli.Usage(cmd, "retracting %s cannot be undone; add --yes to confirm",
					cli.Plural(len(req.Ids), "event"))
			}
			allowScan(cmd, t)
			stop := a.Waiting(cmd.Context(), "finding the events, and waiting until every entity has removed them")
			r, err := client.RetractWith(cmd.Context(), t.For(cmd), req)
			stop()
			if err != nil {
				return WithRetractionRemedy(cli.AsFailure(err))
			}
			return printRetraction(a, args[1], r)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the retraction; required")
	cmd.Flags().StringVar(&req.Owner, "owner", "", "retract only the events of the owner with this `name`, as ENTITY/KEY")
	AddActorsFlag(cmd, &req.ActorsCorrected)
	return cmd
}

// AddActorsFlag adds the flag that allows retracting the events that actors have had.
func AddActorsFlag(cmd *cobra.Command, corrected *bool) {
	cmd.Flags().BoolVar(corrected, "actors-corrected", false, "confirm that you took the events out of the actors' states")
}

// WithRetractionRemedy says how to go on after the refusals of a retraction or an undo.
func WithRetractionRemedy(f *cli.Failure) *cli.Failure {
	switch f.Reason {
	case registry.AmbiguousID:
		f.Next = "repeat the command for that id with --owner ENTITY/KEY"
	case retract.ActorsAffected:
		f.Next = ActorsRemedy
	case retract.ActorDeadLetters:
		f.Next = "resolve them with granary deadletter drop or retry, and repeat the command"
	}
	return f
}

func printRetraction(a *cli.App, event string, r *appv1.RetractEventsResponse) error {
	WarnOfIncompleteKeys(a, int(r.IncompleteKeys))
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
