package app

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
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
		Long: `Erases one key from the app. This cannot be undone. The key's features and the events that it owns are deleted,
with their chargebacks and cases, the keys that contain it, such as ada/eur of [customer, currency], and the actors that
take their key from its field. The events of other owners lose the key, and still count. So do all copies, such as other
entities' last values, decisions and the topics that feed the app. ENTITY@0 names the entity's first keys.

--with-owners says that the key is a person. Their events of other owners are erased whole, and the keys that only they
have used are deleted, such as a cookie with its events from before the login. It also works after a plain deletion.

The command fails and names the place if something keeps the key, such as the state of another actor. Entries in lists
stay. If the command is interrupted, the cluster continues the erasure; granary status shows it.

An actor is deleted with its timers, history and dead letters. The callers that wait for it get an error.

JSON output: app, entity, key, dryRun, existed, erased and redacted (events by type), owners, dependents and
deletedActors (also deleted), records (replaced copies), incomplete (features), mentions, spared (the generations that
keep an equal key), lists and obstacles (only in a dry run). For an actor: app, actor, key, dryRun, existed.`,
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
			client := appv1.NewAppServiceClient(t.For(cmd))
			stop := a.NewLiveLine().Follow(cmd.Context(), func(ctx context.Context) string { return d.progress(ctx, client) })
			r, err := d.call(cmd.Context(), client)
			stop()
			if err != nil {
				return err
			}
			err = a.Result(d.view(r), d.describe(r))
			if err != nil || len(r.Obstacles) == 0 {
				return err
			}
			return cli.Fail("remove the key there first", "app delete: %s would keep %s",
				cli.Plural(len(r.Obstacles), "place"), d.subject())
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required without --dry-run")
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "show what would be erased, and what would keep the key")
	cmd.Flags().BoolVar(&d.WithOwners, "with-owners", false,
		"the key is a person: erase their events of other owners whole, and the keys that only they have used")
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

// progress describes the erasure that has reported last. A status does not have the key.
func (d *deletion) progress(ctx context.Context, client appv1.AppServiceClient) string {
	listed, _ := client.ListErasures(ctx, &appv1.ListErasuresRequest{App: d.App}) // the deletion reports any error
	for _, e := range slices.Backward(listed.GetErasures()) {
		if !d.dryRun && e.Entity == d.Entity && e.Failure == "" {
			return fmt.Sprintf("erasing %s: %s (%.0f%%), %s replaced", d.subject(), e.Phase, 100*e.Done,
				cli.Plural(e.Records, "record"))
		}
	}
	return "searching the history for " + d.subject()
}

func eventCounts(byType map[string]uint32) (texts []string) {
	for _, name := range slices.Sorted(maps.Keys(byType)) {
		texts = append(texts, cli.Plural(byType[name], name+" event"))
	}
	return texts
}

func (d *deletion) view(r *appv1.DeleteEntityResponse) map[string]any {
	erased, redacted := map[string]uint32{}, map[string]uint32{}
	maps.Copy(erased, r.Erased)
	maps.Copy(redacted, r.Redacted)
	return map[string]any{"app": d.App, "entity": d.Entity, "key": d.Key, "dryRun": d.dryRun, "existed": r.Existed,
		"erased": erased, "redacted": redacted, "owners": orEmpty(r.Owners), "dependents": orEmpty(r.Dependents),
		"deletedActors": orEmpty(r.DeletedActors), "records": r.Records, "incomplete": orEmpty(r.Incomplete),
		"mentions": r.Mentions, "spared": orEmpty(r.Spared), "lists": orEmpty(r.Lists), "obstacles": orEmpty(r.Obstacles)}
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
	if len(r.Erased)+len(r.Redacted) > 0 {
		text[0] = "found " + d.subject() + " only in the events of other owners"
	}
	if r.Existed {
		text[0] = d.tense("deleted ", "would delete ") + d.subject()
	}
	also := d.tense("also deleted", "would also delete")
	text.addNames(also+" its keys of", r.Dependents)
	for _, grain := range r.Owners {
		text.addf("%s %s", also, grain)
	}
	text.addNames(also+" the actors", r.DeletedActors)
	text.addNames(d.tense("erased", "would erase"), eventCounts(r.Erased))
	text.addNames(d.tense("removed", "would remove")+" the key from", eventCounts(r.Redacted))
	for _, feature := range r.Incomplete {
		text.addf("where %s came from an erased event, it %s null, and SQL reads it only together with _incomplete",
			feature, d.tense("is now", "would be"))
	}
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
		text.addf("%s an equal text in %s, in members that are no key of %s", kept, cli.Plural(r.Mentions, "event"), d.Entity)
	}
	for _, obstacle := range r.Obstacles {
		text.addf("%s", obstacle)
	}
	return text
}
