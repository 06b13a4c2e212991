package app

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type showView struct {
	statusView
	Shown    versionView  `json:"shown"`
	Events   []eventView  `json:"events"`
	Entities []entityView `json:"entities"`
	Derived  []itemView   `json:"derived"`
	Source   string       `json:"source"`
}

type eventView struct {
	Name   string     `json:"name"`
	ID     string     `json:"id,omitempty"`
	Time   string     `json:"time,omitempty"`
	Owners []string   `json:"owners,omitempty"`
	Fields []itemView `json:"fields"`
}

type entityView struct {
	Name     string     `json:"name"`
	Key      []string   `json:"key"`
	TTL      string     `json:"ttl,omitempty"`
	Features []itemView `json:"features"`
}

// itemView is a field, a feature or a derived value.
type itemView struct {
	Name       string `json:"name"`
	Type       string `json:"type,omitempty"`
	Definition string `json:"definition,omitempty"`
}

func showCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var source bool
	var number uint32
	cmd := &cobra.Command{
		Use:   "show APP",
		Short: "Show an app's status, events and features",
		Long: `Shows the active version of an app, and the progress of a backfill. An event is stored with the first of its
owners whose key it has. A feature is incomplete while its window reaches history that expired before its backfill.

JSON output: ` + statusFields + `; of the version in shown: events, entities, derived, source.`,
		Example: `  granary app show payments
  granary app show payments --version 2 --source > app.yaml`,
		Args:              oneApp,
		ValidArgsFunction: Complete(t, nil),
		RunE: func(cmd *cobra.Command, args []string) error {
			app, err := fetch(cmd.Context(), t.For(cmd), args[0])
			if err != nil {
				return err
			}
			version := app.Active
			if cmd.Flags().Changed("version") {
				if version, err = fetchVersion(cmd, t, args[0], number); err != nil {
					return err
				}
			}
			switch status, _ := statusOf(app); {
			case version == nil && source:
				return cli.Fail("", "app show: %s is being deleted", app.Name)
			case version == nil:
				return a.Result(status, app.Name+" is being deleted")
			case a.JSON():
				return a.PrintJSON(describe(app, version))
			case source:
				_, err = io.WriteString(a.Out, version.Source)
				return err
			}
			return printApp(a, app, version)
		},
	}
	cmd.Flags().BoolVar(&source, "source", false, "print the version's file")
	cmd.Flags().Uint32Var(&number, "version", 0, "`number` of the version (default: the active one)")
	return cmd
}

func describe(app *appv1.App, version *appv1.AppVersion) showView {
	v := showView{Shown: viewOfVersion(app, version), Derived: []itemView{}, Source: version.Source}
	v.statusView, _ = statusOf(app)
	for _, e := range version.Spec.Events {
		event := eventView{Name: e.Name, ID: e.Id, Time: e.Time}
		for _, o := range app.Owners {
			if o.Event == e.Name && version.Number == v.Version {
				event.Owners = o.Entities
			}
		}
		for _, f := range e.Fields {
			event.Fields = append(event.Fields, itemView{Name: f.Name, Type: spec.TypeName(f.Type)})
		}
		v.Events = append(v.Events, event)
	}
	for _, e := range version.Spec.Entities {
		entity := entityView{Name: e.Name, Key: spec.Names(e.Key)}
		if e.TtlMicros > 0 {
			entity.TTL = spec.FormatMicros(e.TtlMicros)
		}
		for _, f := range e.Features {
			feature := itemView{f.Name, spec.TypeName(f.Type), spec.Describe(f)}
			if f.N > 0 {
				feature.Type += "[]"
			}
			entity.Features = append(entity.Features, feature)
		}
		v.Entities = append(v.Entities, entity)
	}
	for _, d := range version.Spec.Derived {
		v.Derived = append(v.Derived, itemView{Name: d.Name, Definition: d.Expression})
	}
	return v
}

func printApp(a *cli.App, app *appv1.App, version *appv1.AppVersion) error {
	v := describe(app, version)
	_, status := statusOf(app)
	shown := fmt.Sprintf("%d (%s), applied %s", version.Number, v.Shown.Status, cli.TimeText(version.ApplyTime))
	if version.Author != "" {
		shown += " by " + cli.Plain(version.Author)
	}
	figures := []cli.Figure{{"app", v.Name}, {"version", shown}, {"status", status},
		{"backfilling", strings.Join(app.Backfill.GetFeatures(), ", ")}, {"incomplete", strings.Join(v.Incomplete, ", ")}}
	if err := a.PrintFigures(slices.DeleteFunc(figures, func(f cli.Figure) bool { return f[1] == "" })...); err != nil {
		return err
	}
	events, entities := [][]string{{"EVENT", "ID", "TIME", "OWNERS", "FIELDS"}}, [][]string{{"ENTITY", "KEY", "TTL"}}
	features := [][]string{{"FEATURE", "TYPE", "DEFINITION"}}
	derived := [][]string{{"DERIVED", "EXPRESSION"}}
	for _, e := range v.Events {
		var fields []string
		for _, f := range e.Fields {
			fields = append(fields, f.Name+": "+f.Type)
		}
		events = append(events, []string{e.Name, cli.Dash(e.ID), cli.Dash(e.Time), cli.Dash(strings.Join(e.Owners, ", ")),
			strings.Join(fields, ", ")})
	}
	for _, e := range v.Entities {
		entities = append(entities, []string{e.Name, strings.Join(e.Key, "/"), cli.Dash(e.TTL)})
		for _, f := range e.Features {
			features = append(features, []string{e.Name + "." + f.Name, f.Type, f.Definition})
		}
	}
	for _, d := range v.Derived {
		derived = append(derived, []string{d.Name, d.Definition})
	}
	return printTables(a, events, entities, features, derived)
}

// printTables takes the titles of each table from its first row.
func printTables(a *cli.App, tables ...[][]string) error {
	for _, rows := range tables {
		if len(rows) == 1 {
			continue
		}
		fmt.Fprintln(a.Out)
		table := a.NewTable(rows[0]...)
		if err := cli.PrintList(table, "row", rows[1:], func(row []string) error { return table.Row(row...) }); err != nil {
			return err
		}
	}
	return nil
}
