//go:build unix

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// asBrokenNode makes the test binary a node whose handler overflows the stack on an event that used to work.
const asBrokenNode = "GRANARY_TEST_BROKEN_NODE"

func init() {
	if os.Getenv(asBrokenNode) == "" {
		return
	}
	type state = *wrapperspb.Int64Value
	broken := grains.On(func(t *grains.Turn, s state, e *wrapperspb.StringValue) error {
		return trapped(t, s, wrapperspb.String(strings.TrimPrefix(e.GetValue(), "later ")))
	})
	debug.SetMaxStack(1 << 20)
	granary.Main(grains.Kind[state]{Name: "trap", Version: 1, Handlers: grains.Handlers[state]{broken}}.MustDefine())
}

func TestFatalReplaySuspendsOnlyItsGrains(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := startDev(t, "--data-dir", dir, "--supervise=false")
	events := []*granaryv1.Event{
		trapEvent("trap/a", "later overflow"), trapEvent("trap/b", "later overflow"), trapEvent("trap/good", "count"),
	}
	_, err := granaryv1.NewEventServiceClient(p.dial(t)).Publish(t.Context(), &granaryv1.PublishRequest{Events: events})
	if err != nil {
		t.Fatal(err)
	}
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()

	p = prepareDev(t, "--data-dir", dir)
	p.cmd.Env, p.cmd.Stderr = append(p.cmd.Env, asBrokenNode+"=1"), p.said
	p.start(t)
	expect := func(command, want string) {
		t.Helper()
		testkit.SucceedsSoon(t, func() error {
			cmd := exec.Command(os.Args[0], append(strings.Fields(command), "--target", p.address)...)
			cmd.Env = p.cmd.Env
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
				return fmt.Errorf("%s: got %q, want %q", command, out, want)
			}
			return nil
		})
	}
	expect("status", "degraded: 2 grains")
	if got := trapValue(t, p.dial(t), "trap/good"); got != 1 {
		t.Errorf("the healthy grain has %d, want 1", got)
	}
	expect("grain suspended", "trap/b")
	expect("grain repair trap/a", "1 skipped")
	expect("grain repair trap/b --reset", "1 skipped")
	expect("status", "healthy")
}
