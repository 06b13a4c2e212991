package app

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// deletion is one run of app delete.
type deletion struct {
	appv1.DeleteEntityRequest
	dryRun bool
}

func deleteCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	d := &deletion{}
	cmd := &cobra.Command{
		Use:   "delete APP (ENTITY | ACTOR) KEY",
		Short: "Delete one key of an entity, or one actor",
		Long: `Deletes the features of one key, and the events that are stored with it. This cannot be undone. Those events
leave first, last and top of other entities, but stay in their other features. Their chargebacks are deleted too, as are
the key's events from before the entity's key changed, and the keys that contain it, such as ada/eur of
[customer, currency]. ENTITY@0 names the entity's first keys.

The command searches the app's history for events of other owners that have the key or label its events. It lists each
such owner with the command that deletes it, and then fails, also when it is repeated and with --dry-run. The events
that name an item of a ranking are only counted.

Use --with-owners only for a person's key. It also deletes a user's cookies with their events from before the login,
unless another user has logged in with them or some of their history has expired.

The actors that have received or sent the key's events stay. The command lists them with the commands that delete them.
An actor is deleted with its timers, history and dead letters. The callers that wait for it get an error.

JSON output: app, entity, key, dryRun, existed, erased (events by type), owners and dependents (also deleted), remaining
(grain, event, count, exclusive, command, its loss, and a retract command), remainingKeys (entity, key, dependent,
command), actors (actor, key, command), moreActors, incomplete (features), truncated, mentions, spared (the generations
that keep an equal key), and the other places that may keep its values: copiedBy (features), countedBy (entities),
timers, lists and feeds.
For an actor: app, actor, key, dryRun, existed.`,
		Example: `  granary app delete payments card c1 --yes
  granary app delete store user ada --with-owners --dry-run
  granary app delete bank wallet/ada --yes`,
		Args: func(cmd *cobra.Command, args []string) error {
			const want = `an app, an entity or actor, and a key; "granary app rm" deletes an app`
			return cli.ExactArgs(3, want)(cmd, splitKey(args))
		},
		ValidArgsFunction: Complete(t, func(s *appv1.Spec) []string { return append(entityNames(s), actorNames(s)...) }),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = splitKey(args)
			d.App, d.Entity, d.Key = args[0], args[1], args[2]
			if !yes && !d.dryRun {
				return cli.Usage(cmd, "deleting %s cannot be undone; add --yes to confirm", d.subject())
			}
			if d.namesActor(cmd.Context(), t.For(cmd)) {
				if d.WithOwners {
					return cli.Usage(cmd, "--with-owners applies to entities, and %s is an actor", d.Entity)
				}
				return d.deleteActor(cmd.Context(), a, t.For(cmd))
			}
			allowScan(cmd, t)
			stop := a.Waiting(cmd.Context(), "searching the history for "+d.subject())
			r, err := d.call(cmd.Context(), appv1.NewAppServiceClient(t.For(cmd)))
			stop()
			if err != nil {
				return err
			}
			err = a.Result(d.view(r), d.describe(r))
			if err != nil {
				return err
			}
			return d.checkComplete(r)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required without --dry-run")
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "show what would be deleted and what would remain")
	cmd.Flags().BoolVar(&d.WithOwners, "with-owners", false,
		"also delete the other owners of its events that store nobody else's")
	return cmd
}

// splitKey also accepts APP ACTOR/KEY, as the other commands for actors do.
func splitKey(args []string) []string {
	if len(args) != 2 {
		return args
	}
	return append(args[:1:1], strings.SplitN(args[1], "/", 2)...)
}

func (d *deletion) subject() string { return cli.Plain(d.Entity + " " + d.Key + " of " + d.App) }

func (d *deletion) call(ctx context.Context, client appv1.AppServiceClient) (*appv1.DeleteEntityResponse, error) {
	if !d.dryRun {
		return client.DeleteEntity(ctx, &d.DeleteEntityRequest)
	}
	r, err := client.PreviewDeletion(ctx,
		&appv1.PreviewDeletionRequest{App: d.App, Entity: d.Entity, Key: d.Key, WithOwners: d.WithOwners})
	return r.GetDeletion(), err
}

// commandLine quotes the arguments, and keeps one that starts with a dash from being read as a flag.
func commandLine(command string, args ...string) string {
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		command += " --"
	}
	for _, arg := range args {
		command += " " + cli.ShellQuote(arg)
	}
	return "granary " + command
}

// removal returns the command that erases some remaining events, with all others in their grain.
func (d *deletion) removal(left *appv1.RemainingEvents) string {
	if left.Entity == "" {
		return commandLine("grain delete --yes", left.Grain)
	}
	return commandLine("app delete --yes", d.App, left.Entity, left.Key)
}

// retraction returns the command that retracts some remaining events and no others, or "".
func (d *deletion) retraction(left *appv1.RemainingEvents) string {
	if len(left.Ids) == 0 || left.Exclusive {
		return ""
	}
	args := append([]string{d.App, left.Event}, left.Ids...)
	return commandLine("app retract --yes --owner="+cli.ShellQuote(left.Owner), args...)
}

func (d *deletion) keyRemoval(left *appv1.RemainingKey) string {
	return commandLine("app delete --yes", d.App, left.Entity, left.Key)
}

func (d *deletion) actorRemoval(left *appv1.RemainingActor) string {
	return commandLine("app delete --yes", d.App, left.Actor, left.Key)
}

func eventCounts(byType map[string]uint32) (texts []string) {
	for _, name := range slices.Sorted(maps.Keys(byType)) {
		texts = append(texts, cli.Plural(byType[name], name+" event"))
	}
	return texts
}

// lossOf describes what else the deletion of a grain erases, or returns "".
func lossOf(left *appv1.RemainingEvents) string {
	events := eventCounts(left.Others)
	if left.Partial {
		events = append(events, "later events that were not counted")
	}
	_, key, _ := strings.Cut(left.Grain, "/")
	_, entity, _ := plan.SplitKey(key)
	if entity == plan.Unowned { // it has no features
		return strings.Join(events, ", ")
	}
	loss := "its features, but no other event"
	if len(events) > 0 {
		loss = "its features, and these with their labels: " + strings.Join(events, ", ")
	}
	if left.Item {
		loss += "; the item is not ranked until you import the catalogue again"
	}
	return loss
}

func (d *deletion) view(r *appv1.DeleteEntityResponse) map[string]any {
	remaining := []map[string]any{}
	for _, left := range r.Remaining {
		remaining = append(remaining, map[string]any{"grain": left.Grain, "event": left.Event, "count": left.Count,
			"exclusive": left.Exclusive, "command": d.removal(left), "loss": lossOf(left), "retract": d.retraction(left)})
	}
	keys := []map[string]any{}
	for _, left := range r.RemainingKeys {
		keys = append(keys, map[string]any{"entity": left.Entity, "key": left.Key, "dependent": left.Dependent,
			"command": d.keyRemoval(left)})
	}
	actors := []map[string]any{}
	for _, left := range r.Actors {
		actors = append(actors, map[string]any{"actor": left.Actor, "key": left.Key, "command": d.actorRemoval(left)})
	}
	erased := map[string]uint32{}
	maps.Copy(erased, r.Erased)
	return map[string]any{"app": d.App, "entity": d.Entity, "key": d.Key, "dryRun": d.dryRun, "existed": r.Existed,
		"owners": orEmpty(r.Owners), "dependents": orEmpty(r.Dependents), "remaining": remaining, "truncated": r.Truncated,
		"erased": erased, "remainingKeys": keys, "incomplete": orEmpty(r.Incomplete),
		"actors": actors, "moreActors": r.MoreActors,
		"mentions": r.Mentions, "spared": orEmpty(r.Spared), "copiedBy": orEmpty(r.CopiedBy),
		"countedBy": orEmpty(r.CountedBy), "timers": orEmpty(r.Timers), "lists": orEmpty(r.Lists), "feeds": orEmpty(r.Feeds)}
}

// deletionText collects lines that are safe for a terminal.
type deletionText []string

func (t *deletionText) addf(format string, args ...any) {
	*t = append(*t, cli.Plain(fmt.Sprintf(format, args...)))
}

func (t *deletionText) addNames(text string, names []string) {
	if len(names) > 0 {
		t.addf("%s %s", text, strings.Join(names, ", "))
	}
}

func (d *deletion) tense(past, conditional string) string {
	if d.dryRun {
		return conditional
	}
	return past
}

func (d *deletion) describe(r *appv1.DeleteEntityResponse) string {
	text := deletionText{d.subject() + " does not exist"}
	if r.Existed {
		text[0] = d.tense("deleted ", "would delete ") + d.subject()
	}
	also := d.tense("also deleted", "would also delete")
	text.addNames(also+" its keys of", r.Dependents)
	for _, grain := range r.Owners {
		text.addf("%s %s", also, grain)
	}
	text.addNames(d.tense("erased", "would erase"), eventCounts(r.Erased))
	for _, feature := range r.Incomplete {
		text.addf("where %s came from an erased event, it %s null, and SQL reads it only together with _incomplete",
			feature, d.tense("is now", "would be"))
	}
	text.addNames("the stored decisions and training sets of other keys may keep its values in", r.CopiedBy)
	text.addNames("its key and counted values may stay in the grains and histories of", r.CountedBy)
	text.addf("for 48 hours, its key and values may stay in the histories of helper grains, such as tallies")
	text.addNames("until 48 hours after they are due, its key may stay in the timers", r.Timers)
	text.addNames("its messages may stay in the topics and dead-letter topics of the subscriptions", r.Feeds)
	return strings.Join(append(text, d.describeKept(r)...), "\n")
}

func (d *deletion) describeKept(r *appv1.DeleteEntityResponse) (text deletionText) {
	kept := d.tense("kept", "would keep")
	for _, generation := range r.Spared {
		text.addf("%s the equal key of %s, whose events now have another key; to delete it with them, run: %s", kept,
			generation, commandLine("app delete --yes", d.App, generation, d.Key))
	}
	for _, list := range r.Lists {
		command := commandLine("app list --remove="+cli.ShellQuote(d.Key), d.App, list)
		if table.IsBuiltIn(list) {
			command = commandLine("app unlist", d.App, d.Entity, d.Key)
		}
		text.addf("%s its entry in %s; to remove it, run: %s", kept, list, command)
	}
	if r.Mentions > 0 {
		text.addf("%s %s of other owners with this item", kept, cli.Plural(r.Mentions, "event"))
	}
	for _, left := range r.RemainingKeys {
		why := "which its events name and may be personal"
		if left.Dependent {
			why = "which contains its key"
		}
		text.addf("%s %s %s, %s; to delete it with its features, run: %s", kept, left.Entity, left.Key, why,
			d.keyRemoval(left))
	}
	for _, left := range r.Actors {
		text.addf("%s the actor %s/%s, which has had its events; to delete it with all its state, run: %s", kept, left.Actor,
			left.Key, d.actorRemoval(left))
	}
	if len(r.Actors) > 0 {
		text.addf("other actors may have its values from calls; search their SQL tables")
	}
	if r.MoreActors {
		text.addf("more actors have had its events than are shown; delete these, and repeat the command")
	}
	text = append(text, d.describeRemaining(r.Remaining)...)
	if r.Truncated {
		text.addf("more events have the key than are shown")
	}
	return text
}

func (d *deletion) describeRemaining(all []*appv1.RemainingEvents) (text deletionText) {
	for i, left := range all {
		text.addf("%s %s in %s", d.tense("kept", "would keep"), cli.Plural(left.Count, left.Event+" event"), left.Grain)
		if command := d.retraction(left); command != "" {
			text.addf("  to remove %d from features and event tables, but not from the history, run: %s", len(left.Ids), command)
		}
		if i+1 < len(all) && all[i+1].Grain == left.Grain {
			continue
		}
		loss := lossOf(left)
		if loss == "" {
			text.addf("  it has nothing else; to delete it, run: %s", d.removal(left))
			continue
		}
		text.addf("  deleting the grain also erases %s", loss)
		if left.Exclusive {
			text.addf("  it has no events of another %s; to delete it, run: %s", d.Entity, d.removal(left))
		} else {
			text.addf("  it may have other people's data; to delete all of it, run: %s", d.removal(left))
		}
	}
	return text
}

// checkComplete fails if events of the key remain, or keys that contain it.
func (d *deletion) checkComplete(r *appv1.DeleteEntityResponse) error {
	next := "check each grain with granary grain history before you delete it, or let retention remove the events"
	switch {
	case len(r.Remaining) == 0 && slices.ContainsFunc(r.RemainingKeys, (*appv1.RemainingKey).GetDependent):
		return cli.Fail("if the key is a person, add --with-owners to delete them",
			"app delete: some keys that contain %s %s", d.subject(), d.tense("remain", "would remain"))
	case len(r.Remaining) == 0 && (!r.Truncated || r.Mentions > 0):
		return nil
	case len(r.Remaining) == 0:
		next = "repeat the deletion to find the rest"
	case slices.ContainsFunc(r.Remaining, (*appv1.RemainingEvents).GetExclusive):
		next = "if the key is a person, add --with-owners to delete the grains without events of another " + d.Entity
	}
	return cli.Fail(next, "app delete: some events of %s %s with other owners", d.subject(),
		d.tense("remain", "would remain"))
}
