package admin

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// demoNode holds the flags of the commands that change which nodes of a demo run.
type demoNode struct {
	dir  string
	wait time.Duration
	node string
}

// demoNodeHelp starts the help of every command that controls a demo.
const demoNodeHelp = `Requires a local "granary demo" run by the same user. `

// demoChange is a method of [fleet.Control] that takes the name of a node.
type demoChange func(*fleet.Control, context.Context, string) (fleet.State, error)

func demoNodeCommand(a *cli.App, use, short, long string, do demoChange) *cobra.Command {
	d := &demoNode{}
	_, takesNode, _ := strings.Cut(use, " ")
	check := oneNode
	if takesNode == "" {
		check = cli.NoArgs
	}
	cmd := &cobra.Command{Use: use, Short: short, Long: demoNodeHelp + long, Args: check,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("target") {
				return cli.Usage(cmd, "%s controls a local demo and does not accept --target; "+
					"use --demo to choose one", cmd.CommandPath())
			}
			if takesNode != "" {
				d.node = args[0]
			}
			return changeDemo(cmd.Context(), a, cmd.Name(), d, do)
		}}
	cmd.Flags().StringVar(&d.dir, "demo", "", "the demo's `directory`, if several demos are running")
	cmd.Flags().DurationVar(&d.wait, "patience", time.Minute, "how long to wait for the node to respond")
	return cmd
}

func nodeAddCommand(a *cli.App) *cobra.Command {
	const long = `Starts a new node and waits until it has joined. The cluster then rebalances.

JSON output: node (its id), name, pid, listen, config, dataDir, log.`
	cmd := demoNodeCommand(a, "add", "Add a node to the local demo", long,
		func(c *fleet.Control, ctx context.Context, _ string) (fleet.State, error) { return c.Add(ctx) })
	cmd.Example = "  granary node add"
	return cmd
}

func nodeRestartCommand(a *cli.App) *cobra.Command {
	const long = `Restarts a node, given by id or name, and waits until it responds. A running node transfers
leadership and shuts down first.

JSON output: as for "granary node add".`
	cmd := demoNodeCommand(a, "restart NODE", "Restart a node of the local demo", long, (*fleet.Control).Restart)
	cmd.Example = "  granary node restart demo-a"
	return cmd
}

func nodeKillCommand(a *cli.App) *cobra.Command {
	const long = `Kills a node, given by id or name, to simulate a crash. It stays down until "granary node restart".

JSON output: name, pid, listen, config, dataDir, log, ended (the exit status).`
	cmd := demoNodeCommand(a, "kill NODE", "Kill a node of the local demo", long, (*fleet.Control).Kill)
	cmd.Example = "  granary node kill demo-a"
	return cmd
}

// demoNodeJSON is a node of a demo under -o json.
type demoNodeJSON struct {
	Node uint64 `json:"node,omitempty"`
	fleet.State
}

// changeDemo asks the demo for something, and waits for the node if it is to run then.
func changeDemo(ctx context.Context, a *cli.App, verb string, d *demoNode, do demoChange) error {
	c, err := findDemo(ctx, verb, d)
	if err != nil {
		return err
	}
	name := ""
	if d.node != "" {
		if name, err = demoName(ctx, verb, c, d.node); err != nil {
			return err
		}
	}
	s, err := do(c, ctx, name)
	if err != nil {
		return cli.Fail("list the demo's nodes with: granary node ls --target HOST:PORT", "node %s: %w", verb, err)
	}
	out := demoNodeJSON{State: s}
	if s.Ended != "" {
		return reportKilled(ctx, a, c, out)
	}
	out.Node, err = awaitNode(ctx, a, verb, c, s, d.wait)
	if err != nil {
		return err
	}
	return a.Result(out, fmt.Sprintf("%s is node %d, listening on %s, PID %d", s.Name, out.Node, s.Listen, s.PID))
}

// reportKilled also names a running node, because the user's commands may have called the one that was killed.
func reportKilled(ctx context.Context, a *cli.App, c *fleet.Control, n demoNodeJSON) error {
	all, err := c.Nodes(ctx)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("killed %s (PID %d); restart it with: granary node restart %s", n.Name, n.PID, n.Name)
	if i := slices.IndexFunc(all, func(s fleet.State) bool { return s.Ended == "" }); i >= 0 {
		text += fmt.Sprintf("\n%s is still running: --target %s", all[i].Name, all[i].Listen)
	}
	return a.Result(n, text)
}

// findDemo finds the demo that is meant.
func findDemo(ctx context.Context, verb string, d *demoNode) (*fleet.Control, error) {
	if d.dir != "" {
		c := fleet.NewControl(d.dir)
		if _, err := c.Nodes(ctx); err != nil {
			return nil, cli.Fail("granary demo --nodes 3", "node %s: no demo is running in %s", verb, d.dir)
		}
		return c, nil
	}
	all, err := fleet.Running(ctx, filepath.Join(os.TempDir(), cli.DemoDirPrefix+"*"))
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, cli.Fail("granary demo --nodes 3", "node %s: no running demo found in %s", verb, os.TempDir())
	case len(all) > 1:
		var dirs []string
		for _, c := range all {
			dirs = append(dirs, c.Dir)
		}
		return nil, cli.Fail(fmt.Sprintf("granary node %s --demo %s", verb, dirs[0]),
			"node %s: %d demos are running; choose one of %s", verb, len(dirs), strings.Join(dirs, ", "))
	}
	return all[0], nil
}

// demoName is the name of the node that is meant by a name or by an id, which the cluster knows.
func demoName(ctx context.Context, verb string, c *fleet.Control, node string) (string, error) {
	all, err := c.Nodes(ctx)
	if err != nil {
		return "", err
	}
	var names []string
	t := &cli.Target{Timeout: 5 * time.Second}
	for _, s := range all {
		if s.Name == node {
			return node, nil
		}
		names = append(names, s.Name)
		if s.Ended == "" {
			t.Addresses = append(t.Addresses, s.Listen)
		}
	}
	hint := "granary node " + verb + " NODE"
	id, err := strconv.ParseUint(node, 10, 64)
	if err != nil {
		return "", cli.Fail(hint, "node %s: unknown node %q; the demo has %s", verb, node, strings.Join(names, ", "))
	}
	if len(t.Addresses) == 0 {
		return "", cli.Fail(hint, "node %s: cannot look up node %d while all nodes are down; use a name: %s", verb, id,
			strings.Join(names, ", "))
	}
	conn, err := t.DialRetrying()
	if err != nil {
		return "", err
	}
	defer conn.Close()
	members, err := cli.FetchNodes(ctx, conn.Call("node "+verb))
	if err != nil {
		return "", err
	}
	for _, m := range members {
		if m.GetId() == id {
			return m.GetName(), nil
		}
	}
	return "", cli.Fail(hint, "node %s: unknown node %d; the demo has %s", verb, id, strings.Join(names, ", "))
}

// awaitNode waits until a node that was started answers, and returns its id.
func awaitNode(ctx context.Context, a *cli.App, verb string, c *fleet.Control, s fleet.State,
	patience time.Duration) (uint64, error) {
	live := a.NewLiveLine()
	defer live.Clear()
	t := &cli.Target{Addresses: []string{s.Listen}, Timeout: time.Second}
	for end := time.Now().Add(patience); ; {
		status, err := cli.FetchStatus(ctx, t.Call("node "+verb))
		if err == nil && status.GetHealth() != granaryv1.ClusterHealth_CLUSTER_HEALTH_UNSPECIFIED {
			return status.GetNodeId(), nil
		}
		if all, err := c.Nodes(ctx); err == nil {
			if i := slices.IndexFunc(all, func(o fleet.State) bool { return o.Name == s.Name }); i >= 0 && all[i].Ended != "" {
				return 0, cli.Fail("less "+s.Log,
					"node %s: %s exited: %s: %s", verb, s.Name, all[i].Ended, lastLine(s.Log))
			}
		}
		if time.Now().After(end) {
			return 0, cli.Fail("less "+s.Log, "node %s: %s started but did not respond within %v", verb, s.Name, patience)
		}
		live.Show(s.Name + " is starting")
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
}

// lastLine is the last that a node said.
func lastLine(log string) string {
	lines := strings.Split(strings.TrimSpace((&fleet.Node{Log: log}).LastWords()), "\n")
	return cli.Plain(lines[len(lines)-1])
}
