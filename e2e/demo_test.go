//go:build unix

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// TestDemo runs `granary demo` with one node as a user would: traffic flows, the ledger adds up, and nothing is left.
func TestDemo(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "demo", "--for", "2s", "--rate", "100", "-o", "json")
	cmd.Env = append(os.Environ(), asNode+"=demo", "TMPDIR="+t.TempDir())
	var out, said bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &said, 5*time.Second
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v\n%s", err, said.String())
	}
	var begin struct {
		Dir   string
		Nodes []struct{ PID int }
	}
	var end struct {
		Load   struct{ Sent, Acknowledged uint64 }
		Ledger struct{ Folded, Missing, Twice uint64 }
	}
	d := json.NewDecoder(&out)
	if err := errors.Join(d.Decode(&begin), d.Decode(&end)); err != nil {
		t.Fatal(err)
	}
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
