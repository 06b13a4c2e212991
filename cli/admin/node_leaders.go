package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	operationsv1 "github.com/granary-dev/granary/proto/granary/operations/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

type cordonJSON struct {
	Node             uint64 `json:"node"`
	Name             string `json:"name"`
	Cordoned         bool   `json:"cordoned"`
	Changed          bool   `json:"changed"`
	Leaders          uint32 `json:"leaders"`
	WithoutSuccessor uint32 `json:"leadersWithoutSuccessor,omitempty"`
}

func (c cordonJSON) String() string {
	node := "node " + cli.Plain(nodeCalled(c.Node, c.Name))
	switch {
	case !c.Cordoned && !c.Changed:
		return node + " is not cordoned"
	case !c.Cordoned:
		return node + " is uncordoned and may lead again"
	case c.WithoutSuccessor > 0:
		return fmt.Sprintf("%s is cordoned, but keeps leading %s with no other healthy, uncordoned voter", node,
			cli.Plural(c.WithoutSuccessor, "shard"))
	case c.Leaders > 0:
		return fmt.Sprintf("%s is cordoned: %s left to move", node, cli.Plural(c.Leaders, "leader"))
	}
	return node + " is cordoned and leads no shard"
}

func nodeCordonCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "cordon NODE",
		Short: "Move the leaders off a node and keep them off",
		Long: `Moves the leaders off a node, given by id or name. The node keeps its replicas, votes and serves clients. It
leads a shard only while no other voter can. The cordon outlasts restarts, until "granary node uncordon".

JSON output: node, name, cordoned, changed, leaders, leadersWithoutSuccessor.`,
		Example: "  # In a cluster of three or more nodes:\n  granary node cordon 2 --wait",
		Args:    oneNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := setCordon(cmd, t, args[0], true)
			if err == nil && wait {
				err = awaitCordon(cmd.Context(), a, t, &c)
			}
			if err != nil {
				return err
			}
			return a.Result(c, c.String())
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the node leads no shard; fail if no other node can take one")
	return cmd
}

func nodeUncordonCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "uncordon NODE",
		Short: "Let a cordoned node lead again",
		Long: `Ends the cordon of a node, given by id or name. The cluster then rebalances its leaders.

JSON output: node, name, cordoned, changed, leaders.`,
		Example: "  # In a cluster of three or more nodes:\n  granary node uncordon 2",
		Args:    oneNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := setCordon(cmd, t, args[0], false)
			if err != nil {
				return err
			}
			return a.Result(c, c.String())
		},
	}
}

func setCordon(cmd *cobra.Command, t *cli.Target, node string, cordoned bool) (cordonJSON, error) {
	r, err := operationsv1.NewOperationsServiceClient(t.For(cmd)).
		CordonNode(cmd.Context(), &operationsv1.CordonNodeRequest{Node: node, Uncordon: !cordoned})
	return cordonJSON{Node: r.GetNode(), Name: r.GetName(), Cordoned: cordoned, Changed: r.GetChanged(),
		Leaders: r.GetLeaders(), WithoutSuccessor: r.GetLeadersWithoutSuccessor()}, err
}

// awaitCordon updates c until the node leads no shard.
func awaitCordon(ctx context.Context, a *cli.App, t *cli.Target, c *cordonJSON) error {
	if c.WithoutSuccessor > 0 {
		return cli.Fail("granary node ls", "node cordon: %v", c)
	}
	live := a.NewLiveLine()
	defer live.Clear()
	for c.Leaders > 0 {
		live.Show(withReason(ctx, t.Call("node cordon"), c.String(), c.Node, 0))
		if !retry.Sleep(ctx, waitPoll) {
			return cli.Fail("granary node ls", "node cordon: interrupted; the node stays cordoned")
		}
		nodes, err := cli.FetchNodes(ctx, t.Call("node cordon"))
		if err != nil {
			return err
		}
		i := slices.IndexFunc(nodes, func(n *granaryv1.Node) bool { return n.GetId() == c.Node })
		if i < 0 || !nodes[i].GetCordoned() {
			return cli.Fail("granary node ls", "node cordon: node %d was uncordoned or removed", c.Node)
		}
		c.Leaders = nodes[i].GetShardsLed()
	}
	return nil
}

func preferZonesCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use:   "prefer-zones [ZONE...]",
		Short: "Choose the zones whose nodes lead",
		Long: `Keeps the leaders in the given zones, which replace any earlier choice and are preferred equally. A node in
another zone votes, and leads a shard only while no voter in these zones can. Replicas move if that gives a shard a
quorum in these zones without putting more of them into one zone. "granary status" shows the current choice.

JSON output: leaderZones.`,
		Example: `  # In a cluster whose nodes set node.zone:
  granary node prefer-zones eu-west-1a eu-west-1b
  granary node prefer-zones --none`,
		Args: func(cmd *cobra.Command, zones []string) error {
			if none == (len(zones) > 0) {
				return cli.Usage(cmd, "%s takes either zones or --none", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, zones []string) error {
			r, err := operationsv1.NewOperationsServiceClient(t.For(cmd)).
				SetLeaderZones(cmd.Context(), &operationsv1.SetLeaderZonesRequest{Zones: zones})
			if err != nil {
				return err
			}
			text := "preferred zones for leaders: " + strings.Join(r.GetZones(), ", ")
			if none {
				text = "nodes in any zone may lead"
			}
			return a.Result(map[string][]string{"leaderZones": append([]string{}, r.GetZones()...)}, cli.Plain(text))
		},
	}
	cmd.Flags().BoolVar(&none, "none", false, "let nodes in any zone lead")
	return cmd
}
