//go:build unix

package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cli/fleet"
)

// inOtherTerminal runs a command beside the demo.
func inOtherTerminal(t *testing.T, args ...string) (code int, out, said string) {
	t.Helper()
	var o, e bytes.Buffer
	code = Run(context.Background(), Environment{Args: args, Out: &o, Err: &e, In: strings.NewReader(""), Getenv: func(string) string { return "" }})
	return code, o.String(), e.String()
}

// TestDemoNodes: another terminal finds the demo, adds a node, kills one by its id, starts it again, and restarts one that runs.
// What cannot be is refused, and nothing outlives the demo.
func TestDemoNodes(t *testing.T) {
	r := startDemo(t, "well", "--nodes", "3", "--rate", "0", "--listen", "127.0.0.1:0", "-o", "json")
	d := r.ready(t)
	type changed struct {
		Node uint64
		fleet.State
	}
	ask := func(args ...string) (n changed) {
		t.Helper()
		code, out, said := inOtherTerminal(t, append([]string{"node", "-o", "json"}, args...)...)
		if err := json.Unmarshal([]byte(out), &n); code != ExitDone || err != nil {
			t.Fatalf("%v: exit %d, %v: %s%s", args, code, err, out, said)
		}
		return n
	}
	refused := func(exit int, why string, args ...string) {
		t.Helper()
		if code, out, said := inOtherTerminal(t, append([]string{"node"}, args...)...); code != exit || out != "" || !strings.Contains(said, why) {
			t.Errorf("%v: exit %d, not %d: %s%s", args, code, exit, out, said)
		}
	}
	added := ask("add")
	if added.Name != "demo-d" || added.Node != fakeID("demo-d") || !alive(added.PID) {
		t.Errorf("%+v", added)
	}
	b := d.Nodes[1]
	if got := ask("kill", "24"); got.Name != "demo-b" || got.PID != b.PID || got.Ended != "signal: killed" || alive(b.PID) {
		t.Errorf("%+v", got)
	}
	refused(ExitFailed, "demo-b is not running: signal: killed", "kill", "demo-b")
	back := ask("restart", "demo-b")
	if back.PID == b.PID || back.Listen != b.Listen || !alive(back.PID) {
		t.Errorf("%+v was %+v", back, b)
	}
	if got := ask("restart", "demo-b"); got.PID == back.PID || alive(back.PID) || !alive(got.PID) {
		t.Errorf("%+v was %+v", got, back)
	}
	if _, out, _ := inOtherTerminal(t, "node", "kill", "demo-a"); !strings.Contains(out, "--target "+b.Listen) {
		t.Errorf("the kill names no running node: %s", out)
	}
	refused(ExitFailed, `unknown node "demo-x"; the demo has demo-a, demo-b, demo-c, demo-d`, "kill", "demo-x")
	refused(ExitFailed, "unknown node 7", "restart", "7")
	refused(ExitUsage, "takes one argument", "kill")
	refused(ExitUsage, "does not accept --target", "add", "--target", "127.0.0.1:1")
	refused(ExitFailed, "no demo is running in /elsewhere", "add", "--demo", "/elsewhere")
	for len(ask("add").Name) > 0 && r.running(t, d.Dir) < 9 {
	}
	refused(ExitFailed, "the maximum of 9 nodes is already running", "add")
	if strings.Contains(r.err.String(), ") exited: ") {
		t.Errorf("the demo is surprised by what was asked for: %s", r.err.String())
	}
	r.signals <- syscall.SIGINT
	if code := wait(t, r.code); code != ExitDone {
		t.Errorf("exit %d: %s", code, r.err.String())
	}
	if alive(added.PID) {
		t.Error("a node that was added is still there")
	}
	refused(ExitFailed, "no running demo found", "add")
	if _, err := os.Stat(d.Dir); err == nil {
		t.Error("the folder is still there")
	}
}

// running is how many nodes of the demo run.
func (r *runningDemo) running(t *testing.T, dir string) (n int) {
	all, err := fleet.NewControl(dir).Nodes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		if s.Ended == "" {
			n++
		}
	}
	return n
}
