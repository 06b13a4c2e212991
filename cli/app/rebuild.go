package app

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type rebuildView struct {
	App        string   `json:"app"`
	Version    uint32   `json:"version"`
	Active     bool     `json:"active"`
	NotRebuilt []string `json:"notRebuilt"`
}

func rebuildCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var wait, dropExpired bool
	cmd := &cobra.Command{
		Use:   "rebuild APP",
		Short: "Compute features, labels and cases again from the stored events",
		Long: `Adds a version with the active file, and backfills all its features and labels. The app serves its old values
until that ends. Stored decisions do not change. A feature that counts expired events keeps its old values, unless you
pass --drop-expired. Applying a changed file cancels the rebuild.

JSON output: app, version, active, notRebuilt.`,
		Example:           `  granary app rebuild payments --wait`,
		Args:              oneApp,
		ValidArgsFunction: Complete(t, nil),
		RunE: func(cmd *cobra.Command, args []string) error {
			before, err := fetch(cmd.Context(), t.For(cmd), args[0])
			if err != nil {
				return err
			}
			if hasOnlyActors(Newest(before).GetSpec()) {
				return cli.Fail("", "app rebuild: %s has only actors, so it has no features, labels or cases", before.Name)
			}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).RebuildApp(cmd.Context(),
				&appv1.RebuildAppRequest{App: args[0], DropExpired: dropExpired})
			if err != nil {
				return err
			}
			v := rebuildView{App: args[0], Version: r.Version, Active: wait, NotRebuilt: []string{}}
			if !wait {
				defer fmt.Fprintln(a.Err, "next: granary app show", v.App)
				return a.Resultf(v, "rebuilding %s as version %d", v.App, v.Version)
			}
			err = AwaitVersion(cmd.Context(), a, t, v.App, v.Version)
			if err != nil {
				return err
			}
			app, err := fetch(cmd.Context(), t.For(cmd), v.App)
			if err != nil {
				return err
			}
			v.NotRebuilt = orEmpty(app.NotRebuilt)
			if len(v.NotRebuilt) > 0 {
				fmt.Fprintf(a.Err, "warning: these features keep their old values, because they count events that have "+
					"expired: %s; --drop-expired rebuilds them without those events\n", strings.Join(v.NotRebuilt, ", "))
			}
			return a.Resultf(v, "rebuilt %s; version %d is active", v.App, v.Version)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the rebuild has ended")
	cmd.Flags().BoolVar(&dropExpired, "drop-expired", false,
		"also rebuild features that count expired events, which are then lost for good")
	return cmd
}

// AwaitVersion shows the progress of a backfill until its version is active.
func AwaitVersion(ctx context.Context, a *cli.App, t *cli.Target, app string, version uint32) error {
	return (&applier{app: a, target: t}).awaitActive(ctx, &applyView{App: app, Version: version})
}
