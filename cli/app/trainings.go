package app

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func modelsCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "models APP",
		Short: "Show the recent trainings of an app's learnt models",
		Long: `Each training was measured when it finished. TRUE is the rate of true labels that it learnt from, and FIT its
average precision on them. STOPS is the share of the recent events that it scores at THRESHOLD or more, without those
that were stopped and have no label. To serve one training, add "pin: N" to its model.

JSON output: models, each with name, trainings, live, baseline, pin and holdReason.`,
		Example:           "  granary app models payments",
		Args:              oneApp,
		ValidArgsFunction: Complete(t, nil),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &appv1.GetAppStatsRequest{App: args[0]}
			res, err := appv1.NewAppServiceClient(t.For(cmd)).GetAppStats(cmd.Context(), req)
			if err != nil {
				return err
			}
			var histories []*appv1.ModelHistory
			for _, m := range res.Models {
				if slices.Contains(res.Unavailable, "the model "+m.Model) {
					return cli.Fail("granary status shows the unavailable shards", "app models: cannot read %s", m.Model)
				}
				if m.History != nil {
					histories = append(histories, m.History)
				}
			}
			return printHistories(a, req.App, histories)
		},
	}
}

func printHistories(a *cli.App, name string, histories []*appv1.ModelHistory) error {
	views := []json.RawMessage{}
	var rows [][]string
	for _, h := range histories {
		warnOfModel(a, name, h)
		views = append(views, stats.JSON(h))
		for _, t := range slices.Backward(h.Trainings) {
			rows = append(rows, []string{h.Name, fmt.Sprint(t.Number), trainingState(h, t), cli.TimeText(t.TrainTime),
				stats.Percent(t.PositiveRate), fmt.Sprintf("%.3f", t.AveragePrecision), fmt.Sprint(t.Threshold),
				stats.Percent(t.StopShare)})
		}
	}
	if a.JSON() || rows == nil {
		return a.Resultf(map[string]any{"models": views}, "%s has no kept trainings; see granary app show %[1]s", name)
	}
	table := a.NewTable("MODEL", ">TRAINING", "STATE", "?TIME", ">TRUE", ">FIT", ">THRESHOLD", ">STOPS")
	return cli.PrintList(table, "training", rows, func(row []string) error { return table.Row(row...) })
}

func trainingState(h *appv1.ModelHistory, t *appv1.ModelTraining) string {
	switch {
	case t.Number == h.Pin:
		return "pinned"
	case t.Number == h.Live:
		return "live"
	case t.Number == h.Baseline:
		return "baseline"
	case h.Pin != 0 && t.Number > h.Pin:
		return "shadow"
	case t.Held:
		return "held"
	}
	return "-"
}

func warnOfModel(a *cli.App, name string, h *appv1.ModelHistory) {
	p, found := monitor.ModelProblem(name, h)
	if found {
		fmt.Fprintf(a.Err, "warning: %s\n  %s\n", p.Message, p.Remedy)
	}
}

// trainingWarning says why the newest training is not live, or returns "". The history may be nil.
func trainingWarning(h *appv1.ModelHistory) string {
	switch {
	case h != nil && h.Live == 0:
		return fmt.Sprintf("off: %s; see granary app models", h.HoldReason)
	case h.GetPin() != 0:
		return fmt.Sprintf("pinned at training %d, so new labels have no effect", h.Live)
	case h.GetHoldReason() != "":
		return fmt.Sprintf("held at training %d: %s; see granary app models", h.Live, h.HoldReason)
	}
	return ""
}

func acceptCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "accept APP MODEL TRAINING",
		Short: "Accept a training that is held back",
		Long: `Makes the training the baseline with which later ones are compared. It goes live, or the newest one does if
they are alike. To go back, accept the earlier baseline.

JSON output: name, trainings, live, baseline, pin and holdReason.`,
		Example:           "  granary app accept payments risk 12",
		Args:              cli.ExactArgs(3, "an app, a model and the number of a training"),
		ValidArgsFunction: Complete(t, func(s *appv1.Spec) []string { return spec.Names(registry.LearntModels(s)) }),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.ParseUint(args[2], 10, 32)
			if err != nil {
				return cli.Usage(cmd, "%q is not the number of a training; see granary app models", args[2])
			}
			req := &appv1.AcceptTrainingRequest{App: args[0], Model: args[1], Training: uint32(number)}
			res, err := appv1.NewAppServiceClient(t.For(cmd)).AcceptTraining(cmd.Context(), req)
			if err != nil {
				return err
			}
			warnOfModel(a, req.App, res.History)
			return a.Resultf(stats.JSON(res.History), "accepted training %d of %s; training %d is live", number, req.Model,
				res.History.Live)
		},
	}
}
