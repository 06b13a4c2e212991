package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit"
)

// runProbe runs the command against a node.
func runProbe(address string, args ...string) (code int, out, errs string) {
	var o, e bytes.Buffer
	code = Run(context.Background(), Environment{
		Args: append([]string{"load", "run", "probe", "--target", address}, args...), In: strings.NewReader(""), Out: &o, Err: &e,
		Getenv: func(string) string { return "" },
	})
	return code, o.String(), e.String()
}

// TestProbeSurvivesARestart: the load goes on through a restart of the node, and nothing is found wrong.
func TestProbeSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	serve := func(listen string) *node.Process {
		p, err := node.Serve(context.Background(), node.ProcessOptions{Options: node.Options{DataDir: dir, Catalog: catalog.Builtin(), Shards: 8}, Listen: listen})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := serve("127.0.0.1:0")
	address := p.Addr()
	type result struct {
		code      int
		out, errs string
	}
	done := make(chan result, 1)
	go func() {
		code, out, errs := runProbe(address, "--for", "1500ms", "--pause", "2ms", "--seed", "5", "-o", "json", "--timeout", "2s")
		done <- result{code, out, errs}
	}()
	s := &session{t: t, target: address, dir: "none"}
	testkit.Eventually(t, "the load has begun", func() bool {
		return strings.Count(s.granary("grain ls probe --target", ""), "probe/") >= 20 || len(done) > 0
	})
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = p.Shutdown(now) // what it left open is the point
	p = serve(address)
	r := <-done
	if err := p.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	var report crowd.Report
	if err := json.Unmarshal([]byte(r.out), &report); err != nil || r.code != ExitDone {
		t.Fatalf("exit %d, %v\n%s%s", r.code, err, r.out, r.errs)
	}
	if !report.Clean() || report.OK < 100 || report.Reconnects == 0 || report.Seed != 5 {
		t.Errorf("%+v", report)
	}
}

// TestProbeNeedsItsKind: a node without the kind, none at all, and flags that say nothing are told apart.
func TestProbeNeedsItsKind(t *testing.T) {
	fake := startFake(t)
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{fake.address, "--for", "1s"}, ExitFailed, "does not run the kind probe"},
		{[]string{fake.address, "--clients", "0"}, ExitUsage, "--clients"},
		{[]string{"127.0.0.1:1", "--for", "1s"}, ExitUnreachable, "load run probe"},
	} {
		if code, out, errs := runProbe(test.args[0], test.args[1:]...); code != test.code || !strings.Contains(errs, test.want) {
			t.Errorf("%v: exit %d\n%s%s", test.args, code, out, errs)
		}
	}
}
