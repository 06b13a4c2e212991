package scoring

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/eval"
	"github.com/granary-dev/granary/cli/run"
)

type appEvaluation struct {
	labelledFlags
	file  datafile.AppFlags
	event string

	// These are for a ranking.
	recommend              eval.RecommendProtocol
	rank, variant, catalog string
}

func evalAppCommand(a *cli.App, h *run.Host) *cobra.Command {
	e := &appEvaluation{}
	cmd := &cobra.Command{
		Use:   "app SPEC FILE",
		Short: "Measure an app's decisions or rankings on past events",
		Long: `Decides on the rows of a file in time order as the app in SPEC would, and gives it each row's label after a
delay. It needs no node. The file is read as by "granary import app". The label's column is never passed as a field.

The report and the JSON output are those of "granary eval fraud". The rankings have the app's model first, then its
other models and the baselines. The detections have each outcome and rule. The conclusion and the JSON member
closedLoop are of a second run, in which the tested events that the app stops get no label.

A ranking is measured on views, purchases or ratings, with the protocol, flags and output of "granary eval
recommend". The figures are for one variant. The JSON member app names it, and has those of new items.`,
		Example: `  granary eval app app.yaml payments.csv --report app.html
  granary eval app app.yaml logins.csv --label takeover --label-delay 1d
  granary eval app store.yaml views.csv --catalog products.csv --variant learnt`,
		Args: cli.ExactArgs(2, "an app file, and a data file or - for standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "-" && args[1] == "-" {
				return cli.Usage(cmd, "%s: only one of SPEC and FILE can be standard input", cmd.CommandPath())
			} else if err := cmp.Or(e.checkPeriod(cmd), e.parse(cmd)); err != nil {
				return err
			}
			return e.run(cmd, a, h, args[0], args[1])
		},
	}
	e.addLabelledTo(cmd, "event", "keys")
	e.file.AddTo(a, cmd, &e.input)
	cmd.Flags().StringVar(&e.event, "event", "", "`type` of the rows (default: the only one that fits)")
	e.addRankFlags(cmd)
	return cmd
}

func (e *appEvaluation) run(cmd *cobra.Command, a *cli.App, h *run.Host, path, data string) error {
	file, err := appcli.ReadFile(a, path)
	if err == nil {
		err = e.checkOutputs(a, []string{path, data, e.catalog}, e.scores)
	}
	if err != nil {
		return err
	}
	ranks, err := e.measuresRanking(cmd, file.Spec)
	if err != nil {
		return err
	}
	for _, event := range file.Spec.Events {
		if event.Timer != nil {
			fmt.Fprintf(a.Err, "warning: an evaluation fires no timers, so it has no %s events\n", event.Name)
		}
	}
	if ranks {
		return e.runRanking(cmd.Context(), a, h, file, data)
	}
	return e.runDecisions(cmd.Context(), a, file, data)
}

func (e *appEvaluation) decidingApp(file *appcli.File) (*eval.App, error) {
	app, err := eval.NewApp(file.Spec, file.Models, e.event)
	if err != nil {
		return nil, cli.Fail("", "eval app: %w", err)
	} else if app.Event.EventSpec.Time == "" {
		return nil, cli.Fail("add time: FIELD to the event", "eval app: the event %s has no time", app.Event.Name)
	}
	e.file.Schema.UseDraft(app.Event)
	return app, e.file.UseLabels(&e.input, app.Labels)
}

func (e *appEvaluation) runDecisions(ctx context.Context, a *cli.App, file *appcli.File, data string) error {
	app, err := e.decidingApp(file)
	if err != nil {
		return err
	}
	e.file.Schema.Required = []string{app.Event.EventSpec.Time, app.Labels[0]}
	set, err := e.file.Read(ctx, a, data, &e.input)
	if err != nil {
		return err
	}
	defer set.Close()
	progress := startProgress(a)
	defer progress.stop()
	progress.set("selecting the tested rows", 0, 0)
	plan, err := app.Plan(ctx, filepath.Base(data), &e.file.Schema, set, e.protocol)
	if err != nil {
		return cmp.Or[error](ctx.Err(), cli.Fail(otherPeriod, "eval app: %w", err))
	}
	result, err := plan.Run(ctx, progress.set)
	if progress.stop(); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return cmp.Or(present(a, result, e.report), saveOutput(a, e.scores, result.WriteScores))
}
