// Package app holds the commands that manage apps, send their events and read their features.
package app

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App) []*cobra.Command {
	t := &cli.Target{}
	return []*cobra.Command{t.Group(&cobra.Command{
		Use:   "app",
		Short: "Define features, rules and models, and get decisions",
		Long: `An app declares types of events, the entities that they concern, and features such as "payments per card in
10 minutes". Granary keeps the features current as events arrive. An app can also have actors, whose methods are
written in Starlark.`,
		Example: `  granary app apply app.yaml
  granary import app payments payment payments.csv
  granary app get payments card c1`,
	}, initCommand(a), applyCommand(a, t), listCommand(a, t), showCommand(a, t), historyCommand(a, t),
		rollbackCommand(a, t), removeCommand(a, t), sendCommand(a, t), getCommand(a, t), previewCommand(a, t),
		callCommand(a, t), actorCommand(a, t),
		deleteCommand(a, t), explainCommand(a, t), labelCommand(a, t), blockCommand(a, t), allowCommand(a, t),
		unlistCommand(a, t), listsCommand(a, t), namedListCommand(a, t), backtestCommand(a, t), testCommand(a),
		rankCommand(a, t), retractCommand(a, t), rebuildCommand(a, t), modelsCommand(a, t), acceptCommand(a, t),
		secretCommand(a, t), schemaCommand(a))}
}

var oneApp = cli.ExactArgs(1, "one app name, for example payments")

func argsBetween(least, most int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return cli.Usage(cmd, "%s takes %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

func fetch(ctx context.Context, conn grpc.ClientConnInterface, name string) (*appv1.App, error) {
	r, err := appv1.NewAppServiceClient(conn).GetApp(ctx, &appv1.GetAppRequest{App: name})
	return r.GetApp(), err
}

// Newest returns an app's pending version, or else its active one. It is nil while the app is being deleted.
func Newest(app *appv1.App) *appv1.AppVersion { return cmp.Or(app.GetPending(), app.GetActive()) }

// Complete offers the apps as the first argument, and what second returns for that app as the next. second may be nil.
func Complete(t *cli.Target, second func(*appv1.Spec) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		var names []string
		if len(args) == 0 || len(args) == 1 && second != nil {
			// A failure offers nothing.
			r, _ := appv1.NewAppServiceClient(t.For(cmd)).ListApps(cmd.Context(), &appv1.ListAppsRequest{})
			if names = spec.Names(r.GetApps()); len(args) == 1 {
				names = second(Newest(spec.Find(r.GetApps(), args[0])).GetSpec())
			}
		}
		return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, typed) }),
			cobra.ShellCompDirectiveNoFileComp
	}
}

// EventNames returns the types of events that can be sent to an app.
func EventNames(s *appv1.Spec) []string {
	isMade := func(e *appv1.EventSpec) bool { return e.ShownBy != "" || e.Parent != "" }
	return spec.Names(slices.DeleteFunc(slices.Clone(s.GetEvents()), isMade))
}

// TimersAfter returns the timers that a type of event starts, also through its lines and timers. The spec may be nil.
func TimersAfter(s *appv1.Spec, event string) []string {
	ofOthers := func(timer *appv1.EventSpec) bool { return spec.Root(s, timer.Name).Name != event }
	return spec.Names(slices.DeleteFunc(spec.Timers(s), ofOthers))
}

func entityNames(s *appv1.Spec) []string { return spec.Names(s.GetEntities()) }

func actorNames(s *appv1.Spec) []string { return spec.Names(s.GetActors()) }

// orEmpty makes JSON show an empty list as [] instead of null.
func orEmpty[T any](list []T) []T { return append([]T{}, list...) }
