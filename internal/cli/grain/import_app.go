package grain

import (
	"context"
	"fmt"
	"time"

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

type appImport struct {
	importRun
	file   datafile.AppFlags
	labels dataset.LabelProtocol
	mode   string
}

func importAppCommand(a *cli.App) *cobra.Command {
	r := &appImport{importRun: importRun{app: a, options: importer.Options{IDWindow: grains.DefaultIDWindow}},
		labels: dataset.LabelProtocol{Delay: dataset.DefaultLabelDelay}}
	cmd := r.command(&cobra.Command{
		Use:   "app APP EVENT FILE",
		Short: "Import the events of an app",
		Long: `Imports each row as an event of an app, and returns when every entity has the events. Columns are matched by
name to the declared fields and converted to their types. The other columns are kept in the event (keptColumns in
JSON), so that a later version can declare them; --ignore leaves one out.

A column with a label is sent as that label after --label-delay, and never as a field. Pass --history for past events
that the app decides on. Otherwise their decisions reach live subscriptions and webhooks.`,
		Example: `  granary import app payments payment payments.csv --dry-run
  granary import app payments payment payments.csv --history --label is_fraud
  granary import app payments payment export.xlsx --map card=account --map cents=amount --multiply cents=100`,
		Args: cli.ExactArgs(3, "an app, a type of event, and a file or - for standard input"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 2 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return appcli.Complete(&r.target, appcli.EventNames)(cmd, args, typed)
		},
		RunE: func(cmd *cobra.Command, args []string) error { return r.run(cmd.Context(), args[0], args[1], args[2]) },
	})
	r.file.AddTo(a, cmd, &r.input)
	cmd.Flags().Var((*dayDuration)(&r.labels.Delay), "label-delay", "time from an event to its label")
	cli.ChoiceFlag(cmd, &r.mode, "labels", "which labels are sent; `mode`", "all", "frauds")
	cmd.Flags().BoolVar(&r.options.History, "history", false, "decide and train without publishing the decisions")
	return cmd
}

func (r *appImport) run(ctx context.Context, name, event, path string) error {
	var app *appv1.App
	schema := &r.file.Schema
	r.options.Kind, schema.Source, r.labels.PositivesOnly = "app/"+name, r.options.Source, r.mode == "frauds"
	r.prepare = func(ctx context.Context) (err error) {
		if app, err = findApp(ctx, &r.target, name); err != nil {
			return err
		} else if err := schema.Use(app, event); err != nil {
			return err
		}
		return r.file.UseLabels(&r.input, dataset.LabelsOf(schema.Event()))
	}
	err := runImport(ctx, &r.importRun, path, schema.Read, func(s *dataset.Set[dataset.AppEvent]) importer.Input {
		r.warn(s)
		return importer.AppEvents(s, app, schema, r.labels)
	})
	if err == nil && schema.Event().Decider != nil && !r.options.DryRun && !r.app.JSON() {
		fmt.Fprintln(r.app.Err, "next: granary app show", name)
	}
	return err
}

func (r *appImport) warn(s *dataset.Set[dataset.AppEvent]) {
	schema := &r.file.Schema
	if schema.Event().Decider != nil {
		suggestHistory(&r.importRun, s, func(e dataset.AppEvent) time.Time { return e.Time }, "decisions",
			"import them without publishing")
	}
	r.file.WarnOfPositivesOnly(r.labels.PositivesOnly)
	if labels := schema.Labels; len(labels) > 0 && !s.Has(labels[0]) && !s.Table.Given(labels[0]) {
		schema.Warn("no column for the label " + labels[0] + "; pass --label COLUMN, or --label '' if the file has none")
	}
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
