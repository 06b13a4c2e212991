package grain

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/cli"
	appcli "github.com/granary-dev/granary/internal/cli/app"
	"github.com/granary-dev/granary/internal/cli/datafile"
	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/importer"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func importAppCommand(a *cli.App) *cobra.Command {
	schema := &dataset.AppSchema{Multiply: map[string]string{},
		Warn: func(text string) { fmt.Fprintln(a.Err, "warning:", cli.Plain(text)) }}
	r := &importRun{app: a, options: importer.Options{IDWindow: grains.DefaultIDWindow}}
	cmd := r.command(&cobra.Command{
		Use:   "app APP EVENT FILE",
		Short: "Import the events of an app",
		Long: `Imports each row as an event of an app, and returns when every entity has the events. Columns are matched by
name to the declared fields and converted to their types. The other columns are kept in the event (keptColumns in
JSON), so that a later version can declare them; --ignore leaves one out.`,
		Example: `  granary import app payments payment payments.csv --dry-run
  granary import app payments payment export.xlsx --map card=account --map cents=amount --multiply cents=100`,
		Args: cli.ExactArgs(3, "an app, a type of event, and a file or - for standard input"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 2 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return appcli.Complete(&r.target, appcli.EventNames)(cmd, args, typed)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			var app *appv1.App
			r.options.Kind = "app/" + args[0]
			r.prepare = func(ctx context.Context) (err error) {
				if app, err = findApp(ctx, &r.target, args[0]); err != nil {
					return err
				}
				return schema.Use(app, args[1])
			}
			return runImport(cmd.Context(), r, args[2], schema.Read,
				func(s *dataset.Set[dataset.AppEvent]) importer.Input { return importer.AppEvents(s, app, args[1]) })
		},
	})
	r.input.AddFileFlags(cmd)
	cmd.Flags().Func("multiply", "scale a numeric field, as `field=factor`; repeatable",
		func(text string) error { return datafile.AssignField(schema.Multiply, text) })
	return cmd
}

// findApp lists the apps, because a publisher may not call GetApp.
func findApp(ctx context.Context, t *cli.Target, name string) (*appv1.App, error) {
	r, err := appv1.NewAppServiceClient(t.Call("import")).ListApps(ctx, &appv1.ListAppsRequest{})
	if err != nil {
		return nil, err
	}
	const next = "create the app with granary app apply, or use a credential that has a role on it"
	switch app := spec.Find(r.Apps, name); {
	case app == nil:
		f := cli.Fail(next, "import: %s", spelling.Unknown("app", name, spec.Names(r.Apps)))
		f.Code, f.Reason = "NOT_FOUND", "UNKNOWN_APP"
		return nil, f
	case app.Deleting:
		return nil, cli.Fail("", "import: %s is being deleted", name)
	default:
		return app, nil
	}
}
