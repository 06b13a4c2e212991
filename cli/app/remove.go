package app

import (
	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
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
