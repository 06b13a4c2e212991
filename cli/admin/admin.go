// Package admin holds the commands that operate a cluster.
package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{statusCommand(a), topCommand(a), nodeCommand(a), shardCommand(a),
		planCommand(a), storageCommand(a), tuningCommand(a), upgradeCommand(a), authCommand(a)}
}

// statusCommand is `granary status`.
func statusCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	var watch bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show cluster health",
		Long: `Shows cluster health as seen by the target node. The first line starts with "healthy" or "degraded"
and lists the most urgent problem first. Exits 1 if the cluster is degraded.

Warnings, such as overload or a zone whose loss would stop writes, come with a remedy. They do not change
the exit code. One of them names the apps that have yet to be applied with the defaults of this release.

--watch prints a timestamped line on every change, and switches to another node if the target fails.

JSON output: health, sentence, clusterId, clusterName, nodeId, nodeName, version, replicationFactor,
failuresSurvived, nodes, nodesUp, shards, shardsLed, shardsUnderReplicated, shardsUnavailable, moves,
nodesDraining, clusterVersion, suspendedGrains, journalAheadSeconds, leaderZones, lastBackup,
warnings (condition, nodeId, message, remedy). With --watch, one object per line.`,
		Example: `  granary status
  granary status -o json | jq -r .sentence`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return watchStatus(cmd.Context(), a, t)
			}
			return runStatus(cmd.Context(), a, t)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().BoolVar(&watch, "watch", false, "print changes until interrupted")
	return cmd
}

// statusJSON is the form of the status under -o json.
type statusJSON struct {
	Health                string  `json:"health"`
	Sentence              string  `json:"sentence"`
	ClusterID             string  `json:"clusterId,omitempty"`
	ClusterName           string  `json:"clusterName"`
	NodeID                uint64  `json:"nodeId"`
	NodeName              string  `json:"nodeName,omitempty"`
	Version               string  `json:"version"`
	ReplicationFactor     uint32  `json:"replicationFactor"`
	FailuresSurvived      uint32  `json:"failuresSurvived"`
	Nodes                 uint32  `json:"nodes"`
	NodesUp               uint32  `json:"nodesUp"`
	Shards                uint32  `json:"shards"`
	ShardsLed             uint32  `json:"shardsLed"`
	ShardsUnderReplicated uint32  `json:"shardsUnderReplicated"`
	ShardsUnavailable     uint32  `json:"shardsUnavailable"`
	Moves                 uint32  `json:"moves"`
	NodesDraining         uint32  `json:"nodesDraining"`
	ClusterVersion        uint32  `json:"clusterVersion"`
	SuspendedGrains       uint64  `json:"suspendedGrains"`
	JournalAheadSeconds   float64 `json:"journalAheadSeconds"`

	LeaderZones []string      `json:"leaderZones,omitempty"`
	LastBackup  string        `json:"lastBackup,omitempty"`
	Warnings    []warningJSON `json:"warnings,omitempty"`
}

type warningJSON struct {
	Condition string `json:"condition"`
	NodeID    uint64 `json:"nodeId"`
	Message   string `json:"message"`
	Remedy    string `json:"remedy"`
	Subject   string `json:"subject,omitempty"`
}

func runStatus(ctx context.Context, a *cli.App, t *cli.Target) error {
	s, err := cli.FetchStatus(ctx, t.Call("status"))
	if err != nil {
		return err
	}
	if cli.Healthy(s) { // otherwise the apps may not answer
		s.Warnings = append(s.Warnings, defaultsNotices(ctx, t)...)
	}
	if err := showStatus(a, s); err != nil {
		return err
	}
	if !cli.Healthy(s) {
		return &cli.Failure{Exit: cli.ExitFailed, Problem: s.GetSentence(), Reported: true}
	}
	return nil
}

func warningsOf(all []*granaryv1.Warning) (warnings []warningJSON) {
	for _, w := range all {
		warnings = append(warnings, warningJSON{
			w.GetCondition(), w.GetNodeId(), w.GetMessage(), w.GetRemedy(), w.GetSubject()})
	}
	return warnings
}

func statusOf(s *granaryv1.StatusResponse) statusJSON {
	return statusJSON{
		cli.EnumName(s.GetHealth().String(), "CLUSTER_HEALTH_"), s.GetSentence(), s.GetClusterId(), s.GetClusterName(),
		s.GetNodeId(), s.GetNodeName(), s.GetVersion(),
		s.GetReplicationFactor(), s.GetFailuresSurvived(), s.GetNodes(), s.GetNodesUp(), s.GetShards(), s.GetShardsLed(),
		s.GetShardsUnderReplicated(), s.GetShardsUnavailable(), s.GetMoves(), s.GetNodesDraining(),
		s.GetClusterVersion(), s.GetSuspendedGrains(), s.GetJournalAheadSeconds(),
		s.GetLeaderZones(), cli.JSONTime(s.GetLastBackup()), warningsOf(s.GetWarnings()),
	}
}

func showStatus(a *cli.App, s *granaryv1.StatusResponse) error {
	if a.JSON() {
		return a.PrintJSON(statusOf(s))
	}
	paint := healthColor(a.Screen.Out, s)
	if _, err := fmt.Fprintln(a.Out, paint(cli.Plain(s.GetSentence()))); err != nil {
		return err
	}
	cluster := s.GetClusterName()
	if s.GetClusterId() != "" {
		cluster += " (" + s.GetClusterId() + ")"
	}
	if v := s.GetClusterVersion(); v != 0 {
		cluster += fmt.Sprintf(", cluster version %d", v)
	}
	shards := fmt.Sprintf("%s, %s with a leader", cli.Count(s.GetShards()), cli.Count(s.GetShardsLed()))
	for _, f := range []struct {
		n    uint32
		what string
	}{{s.GetShardsUnderReplicated(), "under-replicated"}, {s.GetShardsUnavailable(), "unavailable"}} {
		if f.n > 0 {
			shards += fmt.Sprintf(", %s %s", cli.Count(f.n), f.what)
		}
	}
	if s.GetMoves() > 0 {
		shards += ", " + cli.Plural(s.GetMoves(), "move") + " in progress"
	}
	nodes := fmt.Sprintf("%s, %s up", cli.Count(s.GetNodes()), cli.Count(s.GetNodesUp()))
	if n := s.GetNodesDraining(); n > 0 {
		nodes += fmt.Sprintf(", %s draining", cli.Count(n))
	}
	figures := []cli.Figure{
		{"cluster", cli.Plain(cluster)},
		{"reported by", cli.Plain(fmt.Sprintf("node %s, version %s", nodeCalled(s.GetNodeId(), s.GetNodeName()),
			cmp.Or(s.GetVersion(), "unknown")))},
		{"nodes", nodes},
		{"shards", shards},
		{"fault tolerance", cli.Plural(s.GetFailuresSurvived(), "node")},
	}
	if zones := s.GetLeaderZones(); len(zones) > 0 {
		figures = append(figures, cli.Figure{"preferred zones", cli.Plain(strings.Join(zones, ", "))})
	}
	if at := s.GetLastBackup(); at != nil {
		age := max(time.Since(at.AsTime()), 0).Round(time.Second)
		figures = append(figures, cli.Figure{"last backup", fmt.Sprintf("%s, %v ago", cli.TimeText(at), age)})
	}
	for _, w := range s.GetWarnings() {
		figures = append(figures, cli.Figure{"warning", cli.Plain(w.GetMessage())},
			cli.Figure{"remedy", cli.Plain(w.GetRemedy())})
	}
	return a.PrintFigures(figures...)
}

// nodeCalled is how a node is spoken of.
func nodeCalled(id uint64, name string) string {
	if name == "" {
		return fmt.Sprint(id)
	}
	return fmt.Sprintf("%d (%s)", id, name)
}

// healthColor returns the color of a status line.
func healthColor(p cli.Paint, s *granaryv1.StatusResponse) func(string) string {
	if cli.Healthy(s) {
		return p.Green
	}
	return p.Red
}

// statusEvery is how often `granary status --watch` asks.
const statusEvery = time.Second

// watchStatus tells how the cluster is whenever that changes. It ends when it is interrupted, or at once if no node
// answers at the beginning.
func watchStatus(ctx context.Context, a *cli.App, t *cli.Target) error {
	w := newTopWatch(t)
	w.brief = true
	defer w.close()
	var told, trouble string
	for begun := false; ; begun = true {
		f, moved, err := w.frame(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !begun, cli.AccessDenied(err):
			return err
		case err != nil:
			var problem *cli.Failure
			if errors.As(err, &problem) && problem.Problem != trouble {
				trouble = problem.Problem
				fmt.Fprintln(a.Err, cli.Plain(trouble))
			}
		default:
			trouble = ""
			for _, why := range moved {
				fmt.Fprintln(a.Err, cli.Plain(why+"; switched to "+f.by))
			}
			if s := f.status; s.GetSentence() != told {
				told = s.GetSentence()
				if err := tellStatus(a, f); err != nil {
					return err
				}
			}
		}
		if !retry.Sleep(ctx, statusEvery) {
			return nil
		}
	}
}

func tellStatus(a *cli.App, f *topFrame) error {
	if a.JSON() {
		return a.PrintJSONLine(statusOf(f.status))
	}
	paint := healthColor(a.Screen.Out, f.status)
	_, err := fmt.Fprintln(a.Out, f.at.Format("15:04:05"), paint(cli.Plain(f.status.GetSentence())))
	return err
}
