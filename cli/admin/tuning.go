package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const tuningOff = "To turn self-tuning on, set tuning.latency_goal in a node's configuration, or start it with " +
	"--latency-goal 20ms."

func tuningCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	cmd := &cobra.Command{
		Use:   "tuning",
		Short: "Show the settings that self-tuning chose",
		Long: `Shows each node's commit delay, batch size and background budget, and why it chose them. A node learns
them when tuning.latency_goal is set. P99 is the commit latency of the last few seconds, and TRIAL is the alternative
that the node is measuring. The state is off, fixed (pinned without a goal), idle, learning, settled or unknown (no
recent report).

JSON output: nodes (node, name, state, latencyGoalSeconds, commitP99Seconds, turnsPerSecond, cpuSecondsPerTurn, trial,
loadLevels, trials, changes, and commitDelaySeconds, batchSizeBytes and backgroundBytesPerSecond, each with a value and
a reason). A background budget of 0 is unlimited.`,
		Example: `  granary tuning
  granary tuning -o json | jq '.nodes[].commitDelaySeconds'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return showTuning(cmd.Context(), a, t) },
	}
	t.AddTo(cmd)
	return cmd
}

type nodeTuningJSON struct {
	Node  uint64 `json:"node"`
	Name  string `json:"name,omitempty"`
	State string `json:"state"`
	*tuningReportJSON
}

type tuningReportJSON struct {
	LatencyGoal float64    `json:"latencyGoalSeconds"`
	CommitP99   float64    `json:"commitP99Seconds"`
	Turns       float64    `json:"turnsPerSecond"`
	CPUPerTurn  float64    `json:"cpuSecondsPerTurn"`
	CommitDelay chosenJSON `json:"commitDelaySeconds"`
	BatchSize   chosenJSON `json:"batchSizeBytes"`
	Background  chosenJSON `json:"backgroundBytesPerSecond"`
	Trial       string     `json:"trial,omitempty"`
	LoadLevels  uint32     `json:"loadLevels"`
	Trials      uint64     `json:"trials"`
	Changes     uint64     `json:"changes"`
}

type chosenJSON struct {
	Value  float64 `json:"value"`
	Reason string  `json:"reason"`
}

func showTuning(ctx context.Context, a *cli.App, t *cli.Target) error {
	r, err := v1.NewTuningServiceClient(t.Call("tuning")).GetTuning(ctx, &v1.GetTuningRequest{})
	if err != nil {
		return err
	}
	if !a.JSON() {
		return printTuning(a, r.Nodes)
	}
	nodes := []nodeTuningJSON{}
	for _, n := range r.Nodes {
		nodes = append(nodes, nodeTuningJSON{n.Node, n.Name, tuningState(n), tuningReportOf(n.Report)})
	}
	return a.PrintJSON(map[string]any{"nodes": nodes})
}

func tuningState(n *v1.NodeTuning) string {
	if n.State == v1.TuningState_TUNING_STATE_UNSPECIFIED {
		return "unknown"
	}
	return strings.ToLower(strings.TrimPrefix(n.State.String(), "TUNING_STATE_"))
}

func tuningReportOf(r *v1.TuningReport) *tuningReportJSON {
	if r == nil {
		return nil
	}
	return &tuningReportJSON{r.LatencyGoalSeconds, r.CommitP99Seconds, r.TurnsPerSecond, r.CpuSecondsPerTurn,
		chosenJSON{r.CommitDelaySeconds, r.CommitDelayReason}, chosenJSON{float64(r.BatchSizeBytes), r.BatchSizeReason},
		chosenJSON{float64(r.BackgroundBytesPerSecond), r.BackgroundReason}, r.Trial, r.LoadLevels, r.Trials, r.Changes}
}

func printTuning(a *cli.App, nodes []*v1.NodeTuning) (err error) {
	states := a.NewTable("NODE", "STATE", ">GOAL", ">P99", ">TURNS/S", ">?CPU/TURN", "?TRIAL")
	settings := a.NewTable("NODE", "SETTING", ">VALUE", "WHY")
	for _, n := range nodes {
		name, r := cmp.Or(n.Name, fmt.Sprint(n.Node)), n.Report
		err = cmp.Or(err, states.Row(slices.Concat([]string{name, tuningState(n)}, tuningFigures(r))...))
		if r == nil {
			continue
		}
		budget := "unlimited"
		if r.BackgroundBytesPerSecond > 0 {
			budget = cli.BytesText(r.BackgroundBytesPerSecond) + "/s"
		}
		err = cmp.Or(err, settings.Row(name, "commit delay", cli.Millis(1e3*r.CommitDelaySeconds), r.CommitDelayReason),
			settings.Row(name, "batch size", cli.BytesText(r.BatchSizeBytes), r.BatchSizeReason),
			settings.Row(name, "background budget", budget, r.BackgroundReason))
	}
	if err = cmp.Or(err, states.Flush()); slices.ContainsFunc(nodes,
		func(n *v1.NodeTuning) bool { return n.Report != nil }) {
		fmt.Fprintln(a.Out)
	}
	err = cmp.Or(err, settings.Flush())
	if slices.ContainsFunc(nodes, func(n *v1.NodeTuning) bool {
		return n.State == v1.TuningState_TUNING_STATE_OFF || n.State == v1.TuningState_TUNING_STATE_FIXED
	}) {
		fmt.Fprintln(a.Out, "\n"+tuningOff)
	}
	return err
}

// tuningFigures returns the cells from GOAL on. r may be nil.
func tuningFigures(r *v1.TuningReport) []string {
	goal, p99, turns, cpu := "-", "-", "-", "-"
	if r.GetLatencyGoalSeconds() > 0 {
		goal = cli.Millis(1e3 * r.LatencyGoalSeconds)
	}
	if r.GetTurnsPerSecond() > 0 {
		p99, turns, cpu = cli.Millis(1e3*r.CommitP99Seconds), cli.Count(uint64(r.TurnsPerSecond)),
			cli.Micros(1e6*r.CpuSecondsPerTurn)
		if r.CommitP99Seconds > r.LatencyGoalSeconds {
			goal += " (missed)"
		}
	}
	return []string{goal, p99, turns, cpu, cli.Dash(r.GetTrial())}
}
