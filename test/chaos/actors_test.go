//go:build linux || darwin

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// scriptedApp is a fleet that runs an app with actors.
type scriptedApp struct {
	*fleet
	t *testing.T
	// name is that of the app. For apply and request, it also names the only actor, whose declared members are state.
	name, state string
	attempts    atomic.Int64
}

// newScriptedApp makes a fleet, but starts no node.
func newScriptedApp(t *testing.T, name, state string, o fleetOptions) *scriptedApp {
	o.dir = t.TempDir()
	f, err := newFleet(t.Context(), o)
	a := &scriptedApp{fleet: f, t: t, name: name, state: state}
	t.Cleanup(func() {
		for _, m := range f.nodes {
			if t.Failed() && m.said != nil {
				t.Logf("log of %s:\n%s", m.name, m.said)
			}
		}
		a.must(f.close())
	})
	a.must(err)
	return a
}

func (a *scriptedApp) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *scriptedApp) startNodes(nodes ...*member) {
	a.t.Helper()
	a.must(a.start(a.t.Context(), nodes...))
	_, err := a.healthy(a.t.Context(), testkit.Timeout)
	a.must(err)
}

func (a *scriptedApp) killNodes(nodes ...*member) {
	a.t.Helper()
	for _, m := range nodes {
		m.down.Store(true)
		a.must(m.kill())
	}
}

// killAndVerify ends the remaining nodes, and checks their directories offline.
func (a *scriptedApp) killAndVerify() {
	a.t.Helper()
	nodes := a.up()
	a.killNodes(nodes...)
	for _, m := range nodes {
		a.must(a.verify(a.t.Context(), m.process))
	}
}

// cli runs a command against the first node that is up.
func (a *scriptedApp) cli(args ...string) (string, error) {
	m := a.up()[0]
	var stderr strings.Builder
	cmd := exec.CommandContext(a.t.Context(), m.binary, append(args, "--target", m.listen)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("granary %v: %w: %s", args, err, &stderr)
	}
	return string(out), err
}

// retryCLI repeats an idempotent command until it succeeds.
func (a *scriptedApp) retryCLI(args ...string) (out string) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() (err error) {
		out, err = a.cli(args...)
		return err
	})
	return out
}

func (a *scriptedApp) apply(script string) {
	a.t.Helper()
	dir := a.t.TempDir()
	file := filepath.Join(dir, "app.yaml")
	source := fmt.Sprintf("app: %[1]s\nedition: 2\nactors: {%[1]s: {file: %[1]s.star, state: %s}}\n", a.name, a.state)
	a.must(os.WriteFile(file, []byte(source), 0o600))
	a.must(os.WriteFile(filepath.Join(dir, a.name+".star"), []byte(script), 0o600))
	a.retryCLI("app", "apply", file, "--yes")
}

// nextNode includes the nodes that are down, as a client's list of addresses would.
func (a *scriptedApp) nextNode() *grpc.ClientConn {
	return a.nodes[int(a.attempts.Add(1))%len(a.nodes)].conn
}

// persist repeats a request at one node after another until it has an outcome.
func (a *scriptedApp) persist(ctx context.Context, send func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, testkit.Timeout)
	defer cancel()
	for {
		err := send(ctx, a.nextNode())
		switch status.Code(err) {
		case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
			if !retry.Sleep(ctx, 20*time.Millisecond) {
				return errors.Join(ctx.Err(), err)
			}
		default:
			return err
		}
	}
}

func (a *scriptedApp) request(key, method, id, args string) *appv1.CallActorRequest {
	return &appv1.CallActorRequest{App: a.name, Actor: a.name, Key: key, Method: method, RequestId: id, Json: args}
}

// call returns a method's result as JSON.
func (a *scriptedApp) call(ctx context.Context, req *appv1.CallActorRequest) (result string, err error) {
	err = a.persist(ctx, func(ctx context.Context, node *grpc.ClientConn) error {
		res, err := appv1.NewActorServiceClient(node).CallActor(ctx, req)
		result = res.GetJson()
		return err
	})
	return result, err
}

// get reads an actor, and decodes its state.
func (a *scriptedApp) get(actor, key string, state any) (res *appv1.GetActorResponse) {
	a.t.Helper()
	req := &appv1.GetActorRequest{App: a.name, Actor: actor, Key: key}
	a.must(a.persist(a.t.Context(), func(ctx context.Context, node *grpc.ClientConn) (err error) {
		res, err = appv1.NewActorServiceClient(node).GetActor(ctx, req)
		return err
	}))
	a.must(json.Unmarshal([]byte(res.Json), state))
	return res
}
