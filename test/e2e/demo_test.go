//go:build unix

package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// exploreDemo fails unless the apps are ready at once, and then get more events.
const exploreDemo = `
granary() { "$TEST_BINARY" "$@" --target $target; }
granary app show cards | grep -E 'risk: [0-9]+ training'
granary app show store | grep -E 'ctr: [0-9]+ training'
curl -fsS -H 'Content-Type: application/json' $target/granary.review.v1.ReviewService/ListCases \
  -d '{"state":"STATE_OPEN","rule":"model"}' | grep -c thief
grows() {
  first=$(granary app show $1 | grep -E "$2")
  until granary app show $1 | grep -E "$2" | grep -vxF "$first"; do sleep 0.2; done
}
grows cards '^approve +[0-9]'
grows store '^control +80'
granary app show cards
granary app show store
granary status
cat "$log"`

// TestDemo runs `granary demo` with one node as a user would: the apps work without a warning, traffic flows, the
// ledger adds up, and nothing is left.
func TestDemo(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "demo", "--rate", "100", "-o", "json")
	cmd.Env = append(os.Environ(), asNode+"=demo", "TMPDIR="+t.TempDir())
	var said output
	cmd.Stderr, cmd.WaitDelay = &said, time.Minute
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	var begin struct {
		Dir   string
		Nodes []struct {
			PID         int
			Listen, Log string
		}
	}
	var end struct {
		Load   struct{ Sent, Acknowledged uint64 }
		Ledger struct{ Folded, Missing, Twice uint64 }
	}
	d := json.NewDecoder(out)
	if err := d.Decode(&begin); err != nil {
		t.Fatalf("%v\n%s", err, &said)
	}
	must(t, cmd.Process.Signal(syscall.SIGPIPE)) // as from the socket of a killed node; the demo must continue
	shown := newShell(t).run(fmt.Sprintf("target=%s log=%q\n%s", begin.Nodes[0].Listen, begin.Nodes[0].Log, exploreDemo))
	if err := errors.Join(cmd.Cancel(), d.Decode(&end), cmd.Wait()); err != nil {
		t.Fatalf("%v\n%s", err, &said)
	}
	wantNoWarning(t, shown+said.String())
	if len(begin.Nodes) != 1 || end.Load.Acknowledged == 0 || end.Load.Acknowledged != end.Load.Sent || end.Ledger.Folded != end.Load.Sent || end.Ledger.Missing+end.Ledger.Twice > 0 {
		t.Errorf("%+v %+v", begin, end)
	}
	if err := syscall.Kill(begin.Nodes[0].PID, 0); err == nil {
		t.Error("the node is still there")
	}
	if _, err := os.Stat(begin.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder is still there: %v", err)
	}
}

// TestDemoUnheard: a demo ends in order when nobody reads what it says any more, and leaves nothing behind.
func TestDemoUnheard(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "demo", "--rate", "100")
	cmd.Env = append(os.Environ(), asNode+"=demo", "TMPDIR="+dir)
	said, ends, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = ends, ends
	if err := errors.Join(cmd.Start(), ends.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = bufio.NewReader(said).ReadString('\n') // the nodes are there
	folders, _ := os.ReadDir(dir)
	if err := errors.Join(err, said.Close()); err != nil || len(folders) == 0 {
		t.Errorf("%d folders while it runs; %v", len(folders), err)
	}
	_ = cmd.Wait() // what it says last fails
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("it left %v; %v, %v", left, cmd.ProcessState, err)
	}
}
