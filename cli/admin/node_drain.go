package admin

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// drain holds the flags of `granary node drain`.
type drain struct {
	node                string
	force, cancel, wait bool
}

func nodeDrainCommand(a *cli.App, t *cli.Target) *cobra.Command {
	d := &drain{}
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas off a node and remove it",
		Long: `Moves all replicas and leaders off a node, given by id or name. The node then stops serving clients
and leaves the cluster, and you can stop its process. It can rejoin only with an empty data directory. The last
node cannot be drained.

The drain runs in the background; repeat the command to see its progress. It warns if the remaining nodes
would tolerate fewer failures, or not survive the loss of a zone. With two nodes, each shard has one voter, so the
loss of either node stops the shards that it leads.

JSON output: node, name, state (under_way, over, left, or none after --cancel), replicas, leaders, changed,
warnings.`,
		Example: `  # In a cluster of four or more nodes:
  granary node drain 4 --wait`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := oneNode(cmd, args); err != nil {
				return err
			}
			if d.cancel && (d.force || d.wait) {
				return cli.Usage(cmd, "%s: --cancel cannot be combined with --force or --wait", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			d.node = args[0]
			return drainNode(cmd.Context(), a, t, d)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&d.force, "force", false, "drain even if fewer nodes than the replication factor remain")
	f.BoolVar(&d.cancel, "cancel", false, "cancel a drain in progress")
	f.BoolVar(&d.wait, "wait", false, "wait until the node has left the cluster")
	return cmd
}

// drainJSON is the form of a drain under -o json.
type drainJSON struct {
	Node     uint64 `json:"node"`
	Name     string `json:"name,omitempty"`
	State    string `json:"state"`
	Replicas uint32 `json:"replicas"`
	Leaders  uint32 `json:"leaders"`
	Changed  bool   `json:"changed"`

	Warnings []warningJSON `json:"warnings,omitempty"`
}

func drainNode(ctx context.Context, a *cli.App, t *cli.Target, d *drain) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := granaryv1.NewClusterServiceClient(conn.Call("node drain")).
		DrainNode(ctx, &granaryv1.DrainNodeRequest{Node: d.node, Force: d.force, Cancel: d.cancel})
	if err != nil {
		return err
	}
	for _, w := range r.GetWarnings() {
		fmt.Fprintf(a.Err, "warning: %s; %s\n", cli.Plain(w.GetMessage()), cli.Plain(w.GetRemedy()))
	}
	if d.wait && r.GetState() != granaryv1.DrainState_DRAIN_STATE_LEFT {
		if err := awaitDrain(ctx, a, t, conn, r); err != nil {
			return err
		}
	}
	return a.Result(drainJSON{r.GetNode(), r.GetName(), drainName(r.GetState()), r.GetReplicas(), r.GetLeaders(),
		r.GetChanged(), warningsOf(r.GetWarnings())}, cli.Plain(drainText(r)))
}

func drainName(s granaryv1.DrainState) string {
	if s == granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED {
		return "none"
	}
	return cli.EnumName(s.String(), "DRAIN_STATE_")
}

// drainText says how far a drain is.
func drainText(r *granaryv1.DrainNodeResponse) string {
	node := "node " + nodeCalled(r.GetNode(), r.GetName())
	switch r.GetState() {
	case granaryv1.DrainState_DRAIN_STATE_UNDER_WAY:
		already := ""
		if !r.GetChanged() {
			already = " already"
		}
		return fmt.Sprintf("%s is%s draining: %s left", node, already, leftOf(r.GetReplicas(), r.GetLeaders()))
	case granaryv1.DrainState_DRAIN_STATE_OVER:
		return node + " is drained and about to leave"
	case granaryv1.DrainState_DRAIN_STATE_LEFT:
		return node + " has left the cluster and can be stopped"
	case granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED:
	}
	return fmt.Sprintf("%s is no longer draining: it has %s, and the cluster will rebalance", node,
		leftOf(r.GetReplicas(), r.GetLeaders()))
}

func leftOf(replicas, leaders uint32) string {
	return cli.Plural(replicas, "replica") + " and " + cli.Plural(leaders, "leader")
}

// awaitDrain waits until a node has left, and says so in the answer. The node that was asked may be the one that
// leaves: then another one is asked.
func awaitDrain(ctx context.Context, a *cli.App, t *cli.Target, conn *cli.Conn, r *granaryv1.DrainNodeResponse) error {
	live := a.NewLiveLine()
	defer live.Clear()
	asked := conn
	others := &cli.Target{Timeout: t.Timeout, Credentials: t.Credentials}
	for {
		nodes, err := cli.FetchNodes(ctx, asked.Call("node drain"))
		switch {
		case err == nil:
			others.Addresses = nil
			member := false
			for _, n := range nodes {
				if n.GetId() == r.GetNode() {
					member = true
					r.State, r.Replicas, r.Leaders = n.GetDrain(), n.GetShardsHeld(), n.GetShardsLed()
				} else if n.GetStatus() == granaryv1.NodeStatus_NODE_STATUS_UP {
					others.Addresses = append(others.Addresses, n.GetApiAddress())
				}
			}
			if !member {
				r.State, r.Replicas, r.Leaders = granaryv1.DrainState_DRAIN_STATE_LEFT, 0, 0
				return nil
			}
			if r.GetState() == granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED {
				return cli.Fail("granary node ls", "node drain: the drain of node %d was canceled", r.GetNode())
			}
		case ctx.Err() != nil:
			return err
		case asked == conn && len(others.Addresses) > 0:
			next, failed := others.Dial()
			if failed != nil {
				return err
			}
			defer next.Close()
			asked = next
		default:
			return err
		}
		live.Show(withReason(ctx, asked.Call("node drain"), drainText(r), r.GetNode(), 0))
		if !retry.Sleep(ctx, waitPoll) {
			return cli.Fail(fmt.Sprintf("granary node drain id:%d --cancel stops the drain", r.GetNode()),
				"node drain: interrupted; the drain continues in the background")
		}
	}
}
