package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const statusFields = "name, status (active, backfilling or deleting), version, pendingVersion,\n" +
	"scriptsVersion, incomplete, and backfill with features, events, fraction, startTime, models, blocked and remedy"

type statusView struct {
	Name           string        `json:"name"`
	Status         string        `json:"status"`
	Version        uint32        `json:"version"`
	PendingVersion uint32        `json:"pendingVersion,omitempty"`
	ScriptsVersion uint32        `json:"scriptsVersion,omitempty"`
	Incomplete     []string      `json:"incomplete"`
	CatchingUp     []string      `json:"catchingUp,omitempty"`
	Backfill       *backfillView `json:"backfill,omitempty"`
}

type backfillView struct {
	Features  []string `json:"features"`
	Events    uint64   `json:"events"`
	Fraction  float64  `json:"fraction"`
	StartTime string   `json:"startTime"`
	Models    []string `json:"models,omitempty"`
	Blocked   string   `json:"blocked,omitempty"`
	Remedy    string   `json:"remedy,omitempty"`
}

// statusOf returns an app's status as JSON and as text.
func statusOf(app *appv1.App) (statusView, string) {
	v := statusView{Name: app.Name, Status: "active", Version: app.Active.GetNumber(),
		PendingVersion: app.Pending.GetNumber(), Incomplete: orEmpty(app.Incomplete), CatchingUp: app.CatchingUp,
		ScriptsVersion: app.ScriptsVersion}
	if b := app.Backfill; b != nil {
		v.Status = "backfilling"
		v.Backfill = &backfillView{orEmpty(b.Features), b.Events, b.Fraction, cli.JSONTime(b.StartTime), b.Models,
			b.Blocked, b.Remedy}
		return v, fmt.Sprintf("backfilling version %d: %s", v.PendingVersion, progressText(b))
	} else if app.Deleting {
		v.Status = "deleting"
	} else if len(app.CatchingUp) > 0 {
		return v, "active, adding the latest decisions to " + strings.Join(app.CatchingUp, ", ")
	}
	return v, v.Status
}

// readFraction allows for the rounding in the fraction of a backfill that has read all events.
const readFraction = 0.999

func progressText(b *appv1.Backfill) string {
	text := fmt.Sprintf("%d%%, %s", int(100*b.GetFraction()), cli.Plural(b.GetEvents(), "event"))
	switch {
	case b.GetBlocked() != "":
		return text + ", blocked"
	case len(b.GetModels()) > 0 && b.Fraction > readFraction:
		return text + ", training " + strings.Join(b.Models, ", ")
	}
	return text
}

// maxActorNames shortens the names of an app's actors in a list.
const maxActorNames = 40

func listCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List apps",
		Long:    "Lists the apps by name.\n\nJSON output, one object per line: " + statusFields + ".",
		Example: "  granary app ls",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := appv1.NewAppServiceClient(t.For(cmd)).ListApps(cmd.Context(), &appv1.ListAppsRequest{})
			if err != nil {
				return err
			}
			anyActors := slices.ContainsFunc(r.Apps, func(app *appv1.App) bool { return app.ScriptsVersion != 0 })
			row := func(name, version, entities, features, actors, status string) []string {
				if anyActors {
					return []string{name, version, entities, features, actors, status}
				}
				return []string{name, version, entities, features, status}
			}
			table := a.NewTable(row("NAME", ">VERSION", ">ENTITIES", ">FEATURES", "ACTORS", "STATUS")...)
			return cli.PrintList(table, "app", r.Apps, func(app *appv1.App) error {
				entities, features := app.Active.GetSpec().GetEntities(), 0
				for _, e := range entities {
					features += len(e.Features)
				}
				v, status := statusOf(app)
				actors := cli.Dash(strings.Join(actorNames(app.Active.GetSpec()), ", "))
				return table.Item(v, row(v.Name, cli.CountOrDash(uint64(v.Version)), cli.Count(len(entities)),
					cli.Count(features), cli.Clip(actors, maxActorNames), status)...)
			})
		},
	}
}

type versionView struct {
	Version   uint32 `json:"version"`
	ApplyTime string `json:"applyTime"`
	Author    string `json:"author,omitempty"`
	Status    string `json:"status"`
	Message   string `json:"message,omitempty"`
	Restores  uint32 `json:"restores,omitempty"`
	// ScriptsLive is set for a fix whose scripts run although its version is not active.
	ScriptsLive bool `json:"scriptsLive,omitempty"`
}

func viewOfVersion(app *appv1.App, v *appv1.AppVersion) versionView {
	status := "replaced"
	switch v.Number {
	case app.Active.GetNumber():
		status = "active"
	case app.Pending.GetNumber():
		status = "backfilling"
	}
	scriptsLive := status != "active" && v.Number == app.ScriptsVersion
	return versionView{v.Number, cli.JSONTime(v.ApplyTime), v.Author, status, v.Message, v.Restores, scriptsLive}
}

func (v versionView) statusText() string {
	text := v.Status
	if v.ScriptsLive {
		text += ", scripts live"
	}
	if v.Restores != 0 {
		text += fmt.Sprintf(", rollback to %d", v.Restores)
	}
	return text
}

func historyCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "history APP",
		Short: "Show the versions of an app",
		Long: `Lists the latest 256 versions of an app, oldest first.

JSON output, one object per line: version, applyTime, author, status (active, backfilling or replaced), message,
restores for a rollback, and scriptsLive for a fix of scripts that did not wait for a backfill.`,
		Example:           "  granary app history payments",
		Args:              oneApp,
		ValidArgsFunction: Complete(t, nil),
		RunE: func(cmd *cobra.Command, args []string) error {
			app, err := fetch(cmd.Context(), t.For(cmd), args[0])
			if err != nil {
				return err
			}
			table := a.NewTable(">VERSION", "APPLIED", "AUTHOR", "STATUS", "MESSAGE")
			return cli.PrintList(table, "version", app.History, func(version *appv1.AppVersion) error {
				v := viewOfVersion(app, version)
				return table.Item(v, fmt.Sprint(v.Version), cli.TimeText(version.ApplyTime), cli.Dash(v.Author),
					v.statusText(), cli.Dash(v.Message))
			})
		},
	}
}
