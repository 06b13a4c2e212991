package grain

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/revise/retract"
	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset/importer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type importUndo struct {
	app     *cli.App
	target  cli.Target
	options importer.Options
	yes     bool
	// rebuild allows a rebuild, and rebuilt says that one has run.
	rebuild, rebuilt bool
}

func importUndoCommand(a *cli.App) *cobra.Command {
	u := &importUndo{app: a}
	cmd := &cobra.Command{
		Use:   "undo ID",
		Short: "Retract the events and labels of an import",
		Long: `Retracts what an import into an app has stored, also if it was interrupted. The same or a corrected file can
then be imported. Rows that another import or a live event had stored first still count. The undo runs until this
command ends, and can be repeated. Imports into kinds cannot be undone.

An undo cannot change the state of an actor. If actors have had the events, it names them and changes nothing. Correct
them with "granary app call", and then pass --actors-corrected; a new import of the rows calls them again.

JSON output: id, retracted, alreadyRetracted, incompleteKeys. If actors have had the events, also actors and
moreActors.`,
		Example: `  # With an id from "granary import ls":
  granary import undo 5f2c9a01b7e4 --yes`,
		Args: cli.ExactArgs(1, `one id from "granary import ls"`),
		RunE: func(cmd *cobra.Command, args []string) error { return u.run(cmd, args[0]) },
	}
	u.target.AddTo(cmd)
	addRetryFor(cmd, &u.options.RetryFor)
	cmd.Flags().BoolVarP(&u.yes, "yes", "y", false, "confirm; without it, the import is only described")
	appcli.AddActorsFlag(cmd, &u.options.ActorsCorrected)
	cmd.Flags().BoolVar(&u.rebuild, "rebuild", false,
		"if its events have expired, rebuild the app; its features then lose all expired events for good")
	return cmd
}

func (u *importUndo) run(cmd *cobra.Command, id string) error {
	conn, err := u.target.DialRetrying()
	if err != nil {
		return err
	}
	defer conn.Close()
	u.options.Conn, conn.Timeout = conn, u.options.RetryFor
	i, err := u.find(cmd.Context(), id)
	if err != nil {
		return conn.Failure("import undo", err)
	}
	if _, published := i.Counts(); !u.yes {
		return cli.Usage(cmd, "import %s published %s from %s to %s; add --yes to retract what it stored", id,
			cli.Plural(published, "event"), fileNames(i), i.Kind)
	}

	progress := &datafile.File{Line: u.app.NewLiveLine()}
	u.options.Progress = progress.ShowProgress
	if u.rebuild {
		u.options.Rebuild = func(ctx context.Context, app string) error {
			progress.Line.Clear()
			return u.rebuildApp(ctx, app)
		}
	}
	report, err := u.options.Undo(cmd.Context(), i)
	progress.Line.Clear()
	if _, ok := errors.AsType[*importer.ActorsError](err); ok {
		f := cli.Fail(appcli.ActorsRemedy, "import undo: %s was not undone, because %w", id, err)
		f.Reason = retract.ActorsAffected
		return f
	}
	if errors.Is(err, importer.ErrHistoryExpired) {
		return cli.Fail("repeat the command with --rebuild; the features then lose all expired events, also those of "+
			"other imports", "import undo: %s of %s, but %w",
			appcli.RetractedText(report.Retracted, report.AlreadyRetracted), id, err)
	}
	if err == nil {
		return u.show(i, report)
	}
	f := conn.Failure("import undo", err)
	if !cli.AccessDenied(err) {
		f.Next = "run the command again later to finish the undo"
	}
	return appcli.WithRetractionRemedy(f)
}

// find returns an import that can be undone.
func (u *importUndo) find(ctx context.Context, id string) (i importer.Import, _ error) {
	all, err := listImports(ctx, u.options)
	if err != nil {
		return i, err
	}
	n := slices.IndexFunc(all, func(i importer.Import) bool { return i.ID == id })
	if n < 0 {
		return i, cli.Fail("see granary import ls; for an import that it lacks, use granary app retract with the events' ids",
			"import undo: no import has the id %q", id)
	}
	i, err = u.options.Read(ctx, all[n].Destination, id)
	if err != nil || i.Undoable() {
		return i, err
	}
	if _, isApp := i.App(); isApp {
		return i, cli.Fail("use granary app retract with the events' ids, or import the corrected file into a new app",
			"import undo: %s cannot be undone, because it ran before release 0.5.0", id)
	}
	return i, cli.Fail("publish events that compensate for it, or restore a backup with granary restore --at",
		"import undo: %s cannot be undone, because only apps can retract events, and %s is a kind", id, i.Kind)
}

func (u *importUndo) show(i importer.Import, r importer.UndoReport) error {
	appcli.WarnOfIncompleteKeys(u.app, r.IncompleteKeys)
	events, published := i.Counts()
	if gone := published - r.Found(); gone > 0 && !u.rebuilt {
		fmt.Fprintf(u.app.Err, "warning: could not retract %s whose owner has been deleted or has expired; other "+
			"entities count such events until granary app rebuild, and their ids stay in use\n", cli.Plural(gone, "event"))
	}
	if others := events - max(published, r.Found()); others > 0 {
		fmt.Fprintf(u.app.Err, "warning: this import did not store %s of its files; any that another import or a live "+
			"event stored still count\n", cli.Plural(others, "event"))
	}
	view := struct {
		ID string `json:"id"`
		importer.UndoReport
	}{i.ID, r}
	return u.app.Resultf(view, "undid import %s: %s", i.ID, appcli.RetractedText(r.Retracted, r.AlreadyRetracted))
}

func (u *importUndo) rebuildApp(ctx context.Context, app string) error {
	u.rebuilt = true
	fmt.Fprintf(u.app.Err, "some events have expired; rebuilding %s without any of its expired events\n", app)
	r, err := appv1.NewAppServiceClient(u.options.Conn).RebuildApp(ctx,
		&appv1.RebuildAppRequest{App: app, DropExpired: true})
	if err != nil {
		return err
	}
	return appcli.AwaitVersion(ctx, u.app, &u.target, app, r.Version)
}
