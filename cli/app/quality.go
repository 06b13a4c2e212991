package app

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// topInputs is how many inputs the summary of a model names.
const topInputs = 5

// minWeightedDrift is a moderate drift in an input with a tenth of the importance.
const minWeightedDrift = 0.01

var periodTitles = []string{">DECISIONS", ">TRUE", ">MEAN SCORE", ">RATE", ">AP", ">AUC", "DRIFT", "LABELS"}

func periodCells(p *appv1.Period, drift *appv1.Drift) []string {
	figure := func(value *float64) string {
		if value == nil {
			return "-"
		}
		return strconv.FormatFloat(*value, 'f', 4, 64)
	}
	labels := "-"
	if p.Immature {
		labels = "immature"
	} else if p.Positives+p.Negatives > 0 {
		labels = "mature"
	}
	if p.PassedOnly {
		labels = strings.TrimPrefix(labels+", passed only", "-, ")
	}
	return []string{cli.Count(p.Decisions), cli.Count(p.Positives), figure(&p.MeanScore), figure(p.ObservedRate),
		figure(p.AveragePrecision), figure(p.Auc), driftText(drift), labels}
}

func driftText(d *appv1.Drift) string {
	if d == nil {
		return "-"
	} else if d.Level == stats.Stable {
		return fmt.Sprintf("%.2f", d.Psi)
	}
	return fmt.Sprintf("%.2f %s", d.Psi, d.Level)
}

func modelName(m *appv1.ModelStats) string {
	if m.Shadow {
		return m.Model + " (shadow)"
	}
	return m.Model
}

// modelTable has each model's overall quality and its recent drift.
func modelTable(models []*appv1.ModelStats) [][]string {
	rows := [][]string{append([]string{"MODEL", "?EVENT", "LABEL"}, periodTitles...)}
	for _, m := range models {
		cells := []string{"0", "-", "-", "-", "-", "-", "-", "-"}
		if m.Overall != nil {
			cells = periodCells(m.Overall, m.Recent.Drift)
		}
		rows = append(rows, append([]string{modelName(m), m.Event, cli.Dash(m.Label)}, cells...))
	}
	return rows
}

// scoredEvents includes the immature days, which the overall period leaves out.
func scoredEvents(m *appv1.ModelStats) (n int64) {
	for _, p := range m.Periods {
		n += p.Decisions
	}
	return n
}

// coverageFigures says which events the rows of [modelTable] leave out or weight, and why a row has no figures.
func coverageFigures(models []*appv1.ModelStats) (figures []cli.Figure) {
	for _, m := range models {
		p := m.Overall
		if p.GetImmature() {
			figures = append(figures, cli.Figure{"immature", fmt.Sprintf("%s on %s: too early to measure, because every day "+
				"may still get labels", m.Model, m.Label)})
		}
		if scored := scoredEvents(m); scored > p.GetDecisions() {
			figures = append(figures, cli.Figure{"immature", fmt.Sprintf("%s on %s: the figures cover %s of %s decisions, "+
				"because the days after %s may still get labels", m.Model, m.Label, cli.Count(p.Decisions), cli.Count(scored),
				p.LastDay)})
		}
		if p.GetLeftOut()+p.GetHeldOut() == 0 || m.Label == "" {
			continue
		}
		covered := cli.Count(p.HeldOut) + " held out and weighted to stand for the models' stops"
		if p.HeldOut == 0 {
			covered = "the figures cover only the events that passed or got a label"
		}
		figures = append(figures, cli.Figure{"coverage", fmt.Sprintf("%s on %s: %s left out as stopped or void; %s",
			m.Model, m.Label, cli.Count(p.LeftOut), covered)})
	}
	if figures == nil {
		return nil
	}
	return append([]cli.Figure{{}}, figures...)
}

func trainerFigures(m *appv1.ModelStats) []cli.Figure {
	t := m.Trainer
	if t == nil {
		return nil
	}
	status := fmt.Sprintf("%s, the last at %s", cli.Plural(t.Trainings, "training"), cli.TimeText(t.TrainTime))
	if t.Trainings == 0 {
		status = fmt.Sprintf("not trained yet; it needs %s more true and %s more false examples",
			cli.Count(max(0, t.MinPositives-t.Positives)), cli.Count(max(0, t.MinNegatives-t.Negatives)))
	}
	maturity := "never; only labels count"
	if t.MaturitySeconds > 0 {
		maturity = spec.FormatMicros(int64(t.MaturitySeconds*1e6)) + ", then an unlabelled event counts as false"
	}
	var important []string
	for _, in := range m.Inputs {
		if in.Importance >= 0.005 && len(important) < topInputs {
			important = append(important, fmt.Sprintf("%s %.0f%%", in.Input, 100*in.Importance))
		}
	}
	figures := []cli.Figure{{}, {"model", m.Model + ": " + status}, {"warning", trainingWarning(m.History)},
		{"ready", fmt.Sprintf("%s true and %s false examples", cli.Count(t.Positives), cli.Count(t.Negatives))},
		{"waiting", fmt.Sprintf("%s true and %s unlabelled, until their period is labelled or mature",
			cli.Count(t.WaitingPositives), cli.Count(t.Waiting))},
		{"maturity", maturity}, {"important", strings.Join(important, ", ")}, {"drifting", driftingInputs(m.Inputs)}}
	return slices.DeleteFunc(figures, func(f cli.Figure) bool { return f[0] != "" && f[1] == "" })
}

// driftingInputs names the inputs whose drift matters most to the model. The features of an entity with few keys drift
// even in steady traffic, so the drift alone is no reason for a warning.
func driftingInputs(inputs []*appv1.InputStats) string {
	weighted := func(in *appv1.InputStats) float64 { return in.Drift.GetPsi() * in.Importance }
	sorted := slices.SortedStableFunc(slices.Values(inputs), func(a, b *appv1.InputStats) int {
		return cmp.Compare(weighted(b), weighted(a))
	})
	var names []string
	for _, in := range sorted {
		if weighted(in) >= minWeightedDrift && in.Drift.Level != stats.Stable && len(names) < topInputs {
			names = append(names, in.Input+" "+driftText(in.Drift))
		}
	}
	return strings.Join(names, ", ")
}

// printQuality lists the models of each period together, so that live and shadow ones can be compared.
func printQuality(a *cli.App, name string, s *appv1.GetAppStatsResponse) error {
	var periods [][]string
	inputs := [][]string{{"MODEL", "INPUT", ">IMPORTANCE", "DRIFT"}}
	for _, m := range s.Models {
		for _, p := range m.Periods {
			periods = append(periods, append([]string{p.FirstDay, p.LastDay, modelName(m), m.Event, cli.Dash(m.Label)},
				periodCells(p, p.Drift)...))
		}
		for _, in := range m.Inputs {
			inputs = append(inputs, []string{m.Model, in.Input, fmt.Sprintf("%.1f%%", 100*in.Importance), driftText(in.Drift)})
		}
	}
	slices.SortStableFunc(periods, func(a, b []string) int { return cmp.Compare(a[0], b[0]) })
	figures := []cli.Figure{{"app", name}}
	if len(decisionModels(s)) < len(s.Models) {
		figures = append(figures, cli.Figure{"rankings", "their models are measured by variant: granary app show " + name})
	} else if periods == nil {
		figures = append(figures, cli.Figure{"models", "none has scored an event yet"})
	}
	if err := a.PrintFigures(figures...); err != nil {
		return err
	}
	titles := append([]string{"FROM", "?TO", "MODEL", "?EVENT", "?LABEL"}, periodTitles...)
	if err := printTables(a, append([][]string{titles}, periods...), inputs); err != nil {
		return err
	}
	return a.PrintFigures(append(coverageFigures(s.Models), warnings(name, s)...)...)
}
