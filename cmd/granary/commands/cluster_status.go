package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/base/clusterversion"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// adminCommands returns the commands of this package.
func adminCommands(a *app, check verifyFunc) []*cobra.Command {
	return []*cobra.Command{a.statusCommand(), a.topCommand(), a.nodeCommand(), a.shardCommand(),
		a.planCommand(), a.storageCommand(), a.tuningCommand(), a.authCommand(), a.verifyCommand(check), a.salvageCommand()}
}

// statusCommand is `granary status`.
func (a *app) statusCommand() *cobra.Command {
	t := &target{}
	var watch bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show cluster health",
		Long: `Shows cluster health as seen by the target node. The first line starts with "healthy" or "degraded"
and lists the most urgent problem first. Exits 1 if the cluster is degraded.

Overload, thrashing and sealing debt are warnings, each with a remedy. They do not change the exit code.

--watch prints a timestamped line on every change, and switches to another node if the target fails.

JSON output: health, sentence, clusterId, clusterName, nodeId, nodeName, version, replicationFactor,
failuresSurvived, nodes, nodesUp, shards, shardsLed, shardsUnderReplicated, shardsUnavailable, moves,
nodesDraining, clusterVersion, suspendedGrains, journalAheadSeconds, warnings (condition, nodeId,
message, remedy). With --watch, one object per line.`,
		Example: `  granary status
  granary status -o json | jq -r .sentence`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return a.watchStatus(cmd.Context(), t)
			}
			return a.clusterStatus(cmd.Context(), t)
		},
	}
	t.addTo(cmd)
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

	Warnings []warningJSON `json:"warnings,omitempty"`
}

type warningJSON struct {
	Condition string `json:"condition"`
	NodeID    uint64 `json:"nodeId"`
	Message   string `json:"message"`
	Remedy    string `json:"remedy"`
	Subject   string `json:"subject,omitempty"`
}

func (a *app) clusterStatus(ctx context.Context, t *target) error {
	s, err := fetchStatus(ctx, t.call("status"))
	if err != nil {
		return err
	}
	if err := a.showStatus(s); err != nil {
		return err
	}
	if !healthy(s) {
		return &failure{exit: ExitFailed, problem: s.GetSentence(), told: true}
	}
	return nil
}

func statusOf(s *granaryv1.StatusResponse) statusJSON {
	var warnings []warningJSON
	for _, w := range s.GetWarnings() {
		warnings = append(warnings, warningJSON{
			w.GetCondition(), w.GetNodeId(), w.GetMessage(), w.GetRemedy(), w.GetSubject()})
	}
	return statusJSON{
		enumName(s.GetHealth().String(), "CLUSTER_HEALTH_"), s.GetSentence(), s.GetClusterId(), s.GetClusterName(), s.GetNodeId(), s.GetNodeName(), s.GetVersion(),
		s.GetReplicationFactor(), s.GetFailuresSurvived(), s.GetNodes(), s.GetNodesUp(), s.GetShards(), s.GetShardsLed(),
		s.GetShardsUnderReplicated(), s.GetShardsUnavailable(), s.GetMoves(), s.GetNodesDraining(),
		max(s.GetClusterVersion(), clusterversion.Initial), s.GetSuspendedGrains(), s.GetJournalAheadSeconds(),
		warnings,
	}
}

func (a *app) showStatus(s *granaryv1.StatusResponse) error {
	if a.json() {
		return a.printJSON(statusOf(s))
	}
	paint := healthColor(a.screen.out, s)
	if _, err := fmt.Fprintln(a.Out, paint(plain(s.GetSentence()))); err != nil {
		return err
	}
	cluster := s.GetClusterName()
	if s.GetClusterId() != "" {
		cluster += " (" + s.GetClusterId() + ")"
	}
	if v := s.GetClusterVersion(); v != 0 {
		cluster += fmt.Sprintf(", cluster version %d", v)
	}
	shards := fmt.Sprintf("%s, %s with a leader", count(s.GetShards()), count(s.GetShardsLed()))
	for _, f := range []struct {
		n    uint32
		what string
	}{{s.GetShardsUnderReplicated(), "under-replicated"}, {s.GetShardsUnavailable(), "unavailable"}} {
		if f.n > 0 {
			shards += fmt.Sprintf(", %s %s", count(f.n), f.what)
		}
	}
	if s.GetMoves() > 0 {
		shards += ", " + several(s.GetMoves(), "move") + " in progress"
	}
	nodes := fmt.Sprintf("%s, %s up", count(s.GetNodes()), count(s.GetNodesUp()))
	if n := s.GetNodesDraining(); n > 0 {
		nodes += fmt.Sprintf(", %s draining", count(n))
	}
	figures := []figure{
		{"cluster", plain(cluster)},
		{"reported by", plain(fmt.Sprintf("node %s, version %s", nodeCalled(s.GetNodeId(), s.GetNodeName()),
			cmp.Or(s.GetVersion(), "unknown")))},
		{"nodes", nodes},
		{"shards", shards},
		{"fault tolerance", several(s.GetFailuresSurvived(), "node")},
	}
	for _, w := range s.GetWarnings() {
		figures = append(figures, figure{"warning", plain(w.GetMessage())}, figure{"remedy", plain(w.GetRemedy())})
	}
	return a.figures(figures...)
}

// nodeCalled is how a node is spoken of.
func nodeCalled(id uint64, name string) string {
	if name == "" {
		return fmt.Sprint(id)
	}
	return fmt.Sprintf("%d (%s)", id, name)
}

// healthColor returns the color of a status line.
func healthColor(p paint, s *granaryv1.StatusResponse) func(string) string {
	if healthy(s) {
		return p.green
	}
	return p.red
}

// statusEvery is how often `granary status --watch` asks.
const statusEvery = time.Second

// watchStatus tells how the cluster is whenever that changes. It ends when it is interrupted, or at once if no node answers
// at the beginning.
func (a *app) watchStatus(ctx context.Context, t *target) error {
	w := newTopWatch(t)
	w.brief = true
	defer w.close()
	var told, trouble string
	for begun := false; ; begun = true {
		f, moved, err := w.frame(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !begun, accessDenied(err):
			return err
		case err != nil:
			var problem *failure
			if errors.As(err, &problem) && problem.problem != trouble {
				trouble = problem.problem
				fmt.Fprintln(a.Err, plain(trouble))
			}
		default:
			trouble = ""
			for _, why := range moved {
				fmt.Fprintln(a.Err, plain(why+"; switched to "+f.by))
			}
			if s := f.status; s.GetSentence() != told {
				told = s.GetSentence()
				if err := a.tellStatus(f); err != nil {
					return err
				}
			}
		}
		if !pause(ctx, statusEvery) {
			return nil
		}
	}
}

func (a *app) tellStatus(f *topFrame) error {
	if a.json() {
		return a.printJSONLine(statusOf(f.status))
	}
	paint := healthColor(a.screen.out, f.status)
	_, err := fmt.Fprintln(a.Out, f.at.Format("15:04:05"), paint(plain(f.status.GetSentence())))
	return err
}
