package grain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/importer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type appImport struct {
	importRun
	name  string
	files []*appFile
	// fileOptions has the options that describe files, in the order of the command line.
	fileOptions []fileOption

	complete, allowUnmatched bool
}

func importAppCommand(a *cli.App) *cobra.Command {
	r := &appImport{importRun: importRun{app: a, options: importer.Options{IDWindow: grains.DefaultIDWindow}}}
	cmd := r.command(&cobra.Command{
		Use:   "app APP EVENT FILE [EVENT FILE]...",
		Short: "Import the events of an app",
		Long: `Imports each row as an event of an app, and returns when every entity has the events. Columns are matched by
name to the declared fields and converted to their types. The other columns are not stored (droppedColumns in
JSON). With store: all, they are kept in the event (keptColumns), and --ignore leaves one out.

A column with a label is sent as that label after --label-delay, and never as a field.

With --history, the events publish no decisions, open no cases, start no timers and call no actors.` + historyHelp + `

If the rows label other events, the import counts those that name no stored event (unmatchedLabels in JSON). If none
names one, nothing is sent; pass --allow-unmatched for labels that come before their events.

Rows of an event with replaces: true are sent again by every import. With --complete, the items that the file lacks
leave the lists (removed in JSON). A file that would take over half of the items out of the lists needs --shrink. The
product exports of Shopify, Google Merchant and WooCommerce are recognized, and their variants are merged. Other
events get a warning if over a quarter name an item that the catalogue lacks (unknownItemShare in JSON). If they name
the SKUs of its products, --skus maps them through such an export.

Several files are merged by event time, so that each decision sees the earlier events and labels of all of them. An
option that describes a file, such as --map or --label, applies to all files, unless its value starts with EVENT: or
FILE:. The JSON output is then a list named files, in which each element also names its event.`,
		Example: `  granary import app payments payment payments.csv --dry-run
  granary import app payments payment payments.csv --history --label is_fraud
  granary import app payments payment export.xlsx --map card=account --map cents=amount --multiply cents=100
  granary import app shop login logins.csv pay payments.csv --history --map pay:user=customer`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 3 || len(args)%2 == 0 {
				return cli.Usage(cmd, "%s takes an app, and pairs of a type of event and a file or - for standard input",
					cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 && len(args)%2 == 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return appcli.Complete(&r.target, appcli.EventNames)(cmd, args[:min(1, len(args))], typed)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.complete {
				r.options.Complete = &importer.Complete{Started: time.Now()}
			}
			r.name = args[0]
			err := r.parseFiles(cmd, args[1:])
			if err != nil {
				return err
			}
			return r.run(cmd.Context())
		},
	})
	r.addFileOptions(cmd)
	r.addModeFlags(cmd, "decide and train, but publish nothing, start no timers and call no actors")
	cmd.Flags().BoolVar(&r.complete, "complete", false, "the file is the whole catalogue: remove the items that it lacks")
	cmd.Flags().BoolVar(&r.options.Shrink, "shrink", false, "accept a catalogue that takes most items out of the lists")
	cmd.Flags().BoolVar(&r.allowUnmatched, "allow-unmatched", false, "send labels even if none names a stored event")
	return cmd
}

func (r *appImport) run(ctx context.Context) (err error) {
	r.options.Kind = "app/" + r.name
	for _, f := range r.files {
		f.in, err = datafile.Open(r.app, f.path, f.flags)
		if err != nil {
			return err
		}
		defer f.in.Close()
	}
	app, err := findApp(ctx, &r.target, r.name)
	if err == nil {
		err = r.useApp(app)
	}
	if err != nil {
		return err
	}
	var files []*importFile
	for _, f := range r.files {
		f.set, err = datafile.ReadSet(ctx, f.in, f.Schema.Read)
		if noID, ok := errors.AsType[*dataset.NoLabelIDError](err); ok {
			return cli.Fail(r.suggestLabelID(ctx, app, f, noID.Table), "%w", err)
		} else if err != nil {
			return r.explainOptions(err)
		}
		defer f.set.Close()
		if len(r.files) > 1 && f.set.Len > 0 && f.set.First.IsZero() {
			return cli.Fail("declare the event's time and pass --map "+f.event+":FIELD=COLUMN, or import this file alone",
				"%s has no event times, so it cannot be merged with other files", f.in.Name)
		}
		f.events = importer.AppEvents(f.set, app, &f.Schema, f.labels)
		f.onlyDeclared = f.Schema.Event().StoreDeclared
		files = append(files, &f.importFile)
	}
	err = r.matchLabels(ctx, app)
	if err != nil {
		return err
	}
	for _, f := range r.files {
		r.warnBefore(f, inputsOf(files))
		r.warnOfCancellations(f, appcli.Newest(app).GetSpec())
	}
	r.options.Warn = func(text string) { fmt.Fprintln(r.app.Err, "warning:", cli.Plain(text)) }
	err = r.send(ctx, files...)
	for _, f := range r.files {
		r.warnAfter(f)
	}
	if err == nil && slices.ContainsFunc(r.files, (*appFile).decided) && !r.options.DryRun && !r.app.JSON() {
		fmt.Fprintln(r.app.Err, "next: granary app show", r.name)
	}
	return err
}

// useApp selects the event and the labels of each file.
func (r *appImport) useApp(app *appv1.App) error {
	for _, f := range r.files {
		f.Schema.Source, f.Schema.Live = r.options.Source, !r.options.History
		err := f.Schema.Use(app, f.event)
		if err == nil {
			err = f.checkDelays(app)
		}
		if err != nil {
			return err
		}
	}
	labelled := func(f *appFile) bool { return len(f.Schema.Event().Labels) > 0 }
	for _, f := range r.files {
		if !labelled(f) && !f.ownLabel && slices.ContainsFunc(r.files, labelled) {
			continue // a --label for all files is meant for the others
		}
		err := f.UseLabels(f.flags, dataset.LabelsOf(f.Schema.Event()))
		if err != nil {
			return err
		}
	}
	return nil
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
