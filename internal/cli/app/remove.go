package app

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func removeCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "rm APP",
		Short: "Delete an app with its entities and events",
		Long: `Deletes an app with all its versions, entities and events, and waits until they are gone. This cannot be
undone. If the command is interrupted, the deletion continues.

JSON output: name.`,
		Example:           "  granary app rm payments --yes",
		Args:              cli.ExactArgs(1, `one app name; "granary app delete" deletes one key of an entity`),
		ValidArgsFunction: Complete(t, nil),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if !yes {
				return cli.Usage(cmd, "deleting %s with all its entities and events cannot be undone; add --yes to confirm",
					name)
			}
			_, err := appv1.NewAppServiceClient(t.For(cmd)).DeleteApp(cmd.Context(), &appv1.DeleteAppRequest{App: name})
			if err != nil {
				return err
			}
			err = watch(cmd.Context(), a, t, name, "the deletion", func(app *appv1.App) (string, error) {
				if app.GetDeleting() {
					return "deleting the entities of " + name, nil
				}
				return "", nil
			})
			if err != nil {
				return err
			}
			return a.Result(map[string]string{"name": name}, "deleted app "+name)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required")
	return cmd
}

func deleteCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete APP ENTITY KEY",
		Short: "Delete one key of an entity",
		Long: `Deletes the features of one key, and the events that are stored with it. This cannot be undone. Those events
leave first, last and top of other entities, but stay in their other features. The events that label them, such as
chargebacks, are deleted too, as are the key's events from before the entity's key changed. ENTITY@0 names its first
keys. The command fails if some of those events remain in grains that other keys may share. Keep that list:
a repeated command cannot find the chargebacks of events that are already deleted.

Deleting the owner of events also deletes the keys that contain it, such as ada/eur of [customer, currency] for ada.

JSON output: app, entity, key, existed, spared (the generations that keep an equal key), copiedBy (the features that may
have copied its values into other decisions), remaining (grain, event, count), dependents (the other entities that lost
keys).`,
		Example:           "  granary app delete payments card c1 --yes",
		Args:              cli.ExactArgs(3, `an app, an entity and a key; "granary app rm" deletes an app`),
		ValidArgsFunction: Complete(t, entityNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &appv1.DeleteEntityRequest{App: args[0], Entity: args[1], Key: args[2]}
			what := cli.Plain(req.Entity + " " + req.Key + " of " + req.App)
			if !yes {
				return cli.Usage(cmd, "deleting %s cannot be undone; add --yes to confirm", what)
			}
			allowScan(cmd, t)
			r, err := appv1.NewAppServiceClient(t.For(cmd)).DeleteEntity(cmd.Context(), req)
			if err != nil {
				return err
			}
			return printDeletion(a, req, what, r)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required")
	return cmd
}

func printDeletion(a *cli.App, req *appv1.DeleteEntityRequest, what string, r *appv1.DeleteEntityResponse) error {
	text := "deleted " + what
	if !r.Existed {
		text = what + " does not exist"
	}
	if len(r.Dependents) > 0 {
		text += "\nalso deleted its keys of " + strings.Join(r.Dependents, ", ")
	}
	for _, generation := range r.Spared {
		text += "\n" + cli.Plain(fmt.Sprintf("kept the equal key of %s, whose events now have another key; to delete "+
			"it, run: granary app delete --yes -- %s %[1]s %[3]s", generation, req.App, shellQuote(req.Key)))
	}
	if len(r.CopiedBy) > 0 {
		text += "\nthe stored decisions of other keys may keep its values in " + strings.Join(r.CopiedBy, ", ")
	}
	for _, left := range r.Remaining {
		text += "\n" + cli.Plain(fmt.Sprintf("kept %s in %s", cli.Plural(left.Count, left.Event+" event"),
			shellQuote(left.Grain)))
	}
	err := a.Result(map[string]any{"app": req.App, "entity": req.Entity, "key": req.Key, "existed": r.Existed,
		"spared": orEmpty(r.Spared), "copiedBy": orEmpty(r.CopiedBy), "remaining": orEmpty(r.Remaining),
		"dependents": orEmpty(r.Dependents)}, text)
	if err != nil || len(r.Remaining) == 0 {
		return err
	}
	const next = "keep this list, and check each grain with granary grain history; granary grain delete would also " +
		"erase other people's events in it"
	return cli.Fail(next, "app delete: some events of %s remain in grains that other keys may share", what)
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
