package grain

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/importer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func importListCommand(a *cli.App) *cobra.Command {
	var t cli.Target
	var limit uint64
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List imports",
		Long: `Lists the imports into the apps and kinds that you may publish to, the latest change first. The status is
unfinished, finished, undoing or undone. Events include labels. A killed run may have published more than it recorded.
Imports made before 0.5.0 are not listed.

JSON output, one object per line: id, into, startTime, status, undoable, files (name, event, events, published).`,
		Example: "  granary import ls",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			conn, err := t.Dial()
			if err != nil {
				return err
			}
			defer conn.Close()
			err = printImports(cmd.Context(), a, conn, limit)
			if err != nil {
				return conn.Failure("import ls", err)
			}
			return nil
		},
	}
	t.AddTo(cmd)
	cmd.Flags().Uint64Var(&limit, "limit", 100, "maximum `number` of imports; 0 for all")
	return cmd
}

func printImports(ctx context.Context, a *cli.App, conn *cli.Conn, limit uint64) error {
	o := importer.Options{Conn: conn, RetryFor: conn.Timeout}
	imports, err := listImports(ctx, o)
	if err != nil {
		return err
	}
	table := a.NewTable("ID", "STARTED", "INTO", "STATUS", ">EVENTS", ">PUBLISHED", "FILES")
	page := func(uint32, string) ([]importer.Import, string, error) {
		if limit > 0 && limit < uint64(len(imports)) {
			return imports[:limit], "more", nil
		}
		return imports, "", nil
	}
	return cli.PrintPages(table, limit, "import", page, func(i importer.Import) error {
		i, err := o.Read(ctx, i.Destination, i.ID)
		if err != nil || i.Summary == nil {
			return err
		}
		var files []map[string]any
		for _, f := range i.Summary.Files {
			files = append(files, map[string]any{"name": f.Name, "event": f.Event, "events": f.Events,
				"published": f.Published})
		}
		started := timestamppb.New(time.UnixMicro(i.Summary.StartedAtMicros))
		phase := cli.EnumName(i.Summary.Phase.String(), "PHASE_")
		view := map[string]any{"id": i.ID, "into": i.Kind, "startTime": cli.JSONTime(started), "status": phase,
			"undoable": i.Undoable(), "files": files}
		events, published := i.Counts()
		return table.Item(view, cli.Plain(i.ID), cli.TimeText(started), i.Kind, phase, cli.Count(events),
			cli.Count(published), fileNames(i))
	})
}

func fileNames(i importer.Import) string {
	var names []string
	for _, f := range i.Summary.Files {
		name := f.Name
		if f.Event != "" {
			name += " (" + f.Event + ")"
		}
		names = append(names, name)
	}
	return cli.Plain(strings.Join(names, ", "))
}

// listImports returns the imports that the caller may read, the latest change first.
func listImports(ctx context.Context, o importer.Options) (all []importer.Import, _ error) {
	destinations, err := listDestinations(ctx, o)
	if err != nil {
		return nil, err
	}
	var denials []error
	for _, d := range destinations {
		imports, err := o.List(ctx, d)
		if cli.AccessDenied(err) {
			denials = append(denials, err)
		} else if err != nil {
			return nil, err
		}
		all = append(all, imports...)
	}
	if len(denials) > 0 && len(denials) == len(destinations) {
		return nil, denials[0]
	}
	slices.SortFunc(all, func(a, b importer.Import) int { return b.Changed.Compare(a.Changed) })
	return all, nil
}

func listDestinations(ctx context.Context, o importer.Options) (all []importer.Destination, _ error) {
	ctx, cancel := context.WithTimeout(ctx, o.RetryFor)
	defer cancel()
	apps, err := appv1.NewAppServiceClient(o.Conn).ListApps(ctx, &appv1.ListAppsRequest{})
	if err != nil {
		return nil, err
	}
	for _, app := range apps.Apps {
		all = append(all, importer.AppDestination(app))
	}
	kinds, err := cli.FetchKinds(ctx, o.Conn)
	for _, kind := range kinds {
		if !strings.HasPrefix(kind.Name, "granary.") {
			all = append(all, importer.Destination{Kind: kind.Name})
		}
	}
	return all, err
}
