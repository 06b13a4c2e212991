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
leave first, last and top of other entities, but stay in their other features. After an entity's key has changed,
ENTITY@0 names its first keys.

JSON output: app, entity, key, existed, spared (the generations that keep an equal key).`,
		Example:           "  granary app delete payments card c1 --yes",
		Args:              cli.ExactArgs(3, `an app, an entity and a key; "granary app rm" deletes an app`),
		ValidArgsFunction: Complete(t, entityNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &appv1.DeleteEntityRequest{App: args[0], Entity: args[1], Key: args[2]}
			what := cli.Plain(req.Entity + " " + req.Key + " of " + req.App)
			if !yes {
				return cli.Usage(cmd, "deleting %s cannot be undone; add --yes to confirm", what)
			}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).DeleteEntity(cmd.Context(), req)
			if err != nil {
				return err
			}
			text := "deleted " + what
			if !r.Existed {
				text = what + " does not exist"
			}
			for _, generation := range r.Spared {
				text += "\n" + cli.Plain(fmt.Sprintf("kept the equal key of %s, whose events now have another key; to delete "+
					"it, run: granary app delete --yes -- %s %[1]s '%[3]s'", generation, req.App,
					strings.ReplaceAll(req.Key, "'", `'\''`)))
			}
			return a.Result(map[string]any{"app": req.App, "entity": req.Entity, "key": req.Key, "existed": r.Existed,
				"spared": append([]string{}, r.Spared...)}, text)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required")
	return cmd
}
