package commands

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

	"github.com/granary-dev/granary/cmd/granary/fleet"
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

func (a *app) demoNodeCommand(use, short, long string, do demoChange) *cobra.Command {
	d := &demoNode{}
	_, takesNode, _ := strings.Cut(use, " ")
	check := oneNode
	if takesNode == "" {
		check = noArguments
	}
	cmd := &cobra.Command{Use: use, Short: short, Long: demoNodeHelp + long, Args: check,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("target") {
				return usageFailure(cmd, "%s controls a local demo and does not accept --target; "+
					"use --demo to choose one", cmd.CommandPath())
			}
			if takesNode != "" {
				d.node = args[0]
			}
			return a.changeDemo(cmd.Context(), cmd.Name(), d, do)
		}}
	cmd.Flags().StringVar(&d.dir, "demo", "", "the demo's `directory`, if several demos are running")
	cmd.Flags().DurationVar(&d.wait, "patience", time.Minute, "how long to wait for the node to respond")
	return cmd
}

func (a *app) nodeAddCommand() *cobra.Command {
	const long = `Starts a new node and waits until it has joined. The cluster then rebalances.

JSON output: node (its id), name, pid, listen, config, dataDir, log.`
	cmd := a.demoNodeCommand("add", "Add a node to the local demo", long,
		func(c *fleet.Control, ctx context.Context, _ string) (fleet.State, error) { return c.Add(ctx) })
	cmd.Example = "  granary node add"
	return cmd
}

func (a *app) nodeRestartCommand() *cobra.Command {
	const long = `Restarts a node, given by id or name, and waits until it responds. A running node transfers
leadership and shuts down first.

JSON output: as for "granary node add".`
	cmd := a.demoNodeCommand("restart NODE", "Restart a node of the local demo", long, (*fleet.Control).Restart)
	cmd.Example = "  granary node restart demo-a"
	return cmd
}

func (a *app) nodeKillCommand() *cobra.Command {
	const long = `Kills a node, given by id or name, to simulate a crash. It stays down until "granary node restart".

JSON output: name, pid, listen, config, dataDir, log, ended (the exit status).`
	cmd := a.demoNodeCommand("kill NODE", "Kill a node of the local demo", long, (*fleet.Control).Kill)
	cmd.Example = "  granary node kill demo-a"
	return cmd
}

// demoNodeJSON is a node of a demo under -o json.
type demoNodeJSON struct {
	Node uint64 `json:"node,omitempty"`
	fleet.State
}

// changeDemo asks the demo for something, and waits for the node if it is to run then.
func (a *app) changeDemo(ctx context.Context, verb string, d *demoNode, do demoChange) error {
	c, err := a.findDemo(ctx, verb, d)
	if err != nil {
		return err
	}
	name := ""
	if d.node != "" {
		if name, err = a.demoName(ctx, verb, c, d.node); err != nil {
			return err
		}
	}
	s, err := do(c, ctx, name)
	if err != nil {
		return failed("list the demo's nodes with: granary node ls --target HOST:PORT", "node %s: %w", verb, err)
	}
	out := demoNodeJSON{State: s}
	text := fmt.Sprintf("killed %s (PID %d); restart it with: granary node restart %s", s.Name, s.PID, s.Name)
	if s.Ended == "" {
		if out.Node, err = a.awaitNode(ctx, verb, c, s, d.wait); err != nil {
			return err
		}
		text = fmt.Sprintf("%s is node %d, listening on %s, PID %d", s.Name, out.Node, s.Listen, s.PID)
	}
	return a.printResult(out, text)
}

// findDemo finds the demo that is meant.
func (a *app) findDemo(ctx context.Context, verb string, d *demoNode) (*fleet.Control, error) {
	if d.dir != "" {
		c := fleet.NewControl(d.dir)
		if _, err := c.Nodes(ctx); err != nil {
			return nil, failed("granary demo --nodes 3", "node %s: no demo is running in %s", verb, d.dir)
		}
		return c, nil
	}
	all, err := fleet.Running(ctx, filepath.Join(os.TempDir(), demoFolder+"*"))
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, failed("granary demo --nodes 3", "node %s: no running demo found in %s", verb, os.TempDir())
	case len(all) > 1:
		var dirs []string
		for _, c := range all {
			dirs = append(dirs, c.Dir)
		}
		return nil, failed(fmt.Sprintf("granary node %s --demo %s", verb, dirs[0]),
			"node %s: %d demos are running; choose one of %s", verb, len(dirs), strings.Join(dirs, ", "))
	}
	return all[0], nil
}

// demoName is the name of the node that is meant by a name or by an id, which the cluster knows.
func (a *app) demoName(ctx context.Context, verb string, c *fleet.Control, node string) (string, error) {
	all, err := c.Nodes(ctx)
	if err != nil {
		return "", err
	}
	var names []string
	t := &target{timeout: 5 * time.Second}
	for _, s := range all {
		if s.Name == node {
			return node, nil
		}
		names = append(names, s.Name)
		if s.Ended == "" {
			t.address = append(t.address, s.Listen)
		}
	}
	hint := "granary node " + verb + " " + names[0]
	id, err := strconv.ParseUint(node, 10, 64)
	if err != nil {
		return "", failed(hint, "node %s: unknown node %q; the demo has %s", verb, node, strings.Join(names, ", "))
	}
	if len(t.address) == 0 {
		return "", failed(hint, "node %s: cannot look up node %d while all nodes are down; use a name: %s", verb, id,
			strings.Join(names, ", "))
	}
	conn, err := t.dialPatient()
	if err != nil {
		return "", err
	}
	defer conn.Close()
	members, err := fetchNodes(ctx, conn.call("node "+verb))
	if err != nil {
		return "", err
	}
	for _, m := range members {
		if m.GetId() == id {
			return m.GetName(), nil
		}
	}
	return "", failed(hint, "node %s: unknown node %d; the demo has %s", verb, id, strings.Join(names, ", "))
}

// awaitNode waits until a node that was started answers, and returns its id.
func (a *app) awaitNode(ctx context.Context, verb string, c *fleet.Control, s fleet.State, patience time.Duration) (uint64, error) {
	live := a.newLiveLine()
	defer live.clear()
	t := &target{address: []string{s.Listen}, timeout: time.Second}
	for end := time.Now().Add(patience); ; {
		status, err := fetchStatus(ctx, t.call("node "+verb))
		if err == nil && status.GetHealth() != granaryv1.ClusterHealth_CLUSTER_HEALTH_UNSPECIFIED {
			return status.GetNodeId(), nil
		}
		if all, err := c.Nodes(ctx); err == nil {
			if i := slices.IndexFunc(all, func(o fleet.State) bool { return o.Name == s.Name }); i >= 0 && all[i].Ended != "" {
				return 0, failed("less "+s.Log,
					"node %s: %s exited: %s: %s", verb, s.Name, all[i].Ended, lastLine(s.Log))
			}
		}
		if time.Now().After(end) {
			return 0, failed("less "+s.Log, "node %s: %s started but did not respond within %v", verb, s.Name, patience)
		}
		live.show(s.Name + " is starting")
		if !pause(ctx, 100*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
}

// lastLine is the last that a node said.
func lastLine(log string) string {
	lines := strings.Split(strings.TrimSpace((&fleet.Node{Log: log}).LastWords()), "\n")
	return plain(lines[len(lines)-1])
}
