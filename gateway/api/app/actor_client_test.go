package app_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const clientScript = `
def add(ctx, n = 1):
    ctx.state["n"] += n
    if ctx.state["n"] < 0:
        reject("below zero")
    return ctx.state["n"]

def wait(ctx):
    add(ctx)
    ctx.state["caller"] = ctx.defer()

def wake(ctx):
    ctx.answer(ctx.state["caller"], ctx.state["n"])
`

var clientActor = client.Actor{App: "shop", Type: "counter", Key: "a/../Zoë 1"}

func serveClientScript(t *testing.T) grpc.ClientConnInterface {
	t.Parallel()
	s, c := testapp.Serve(t)
	_, err := c.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Scripts: map[string]string{"counter.star": clientScript},
		Source: "app: shop\nactors: {counter: {file: counter.star, state: {n: 0}}}"})
	equal(t, err, nil)
	return s.Conn
}

// afterCall runs a function with the error of each RPC.
type afterCall struct {
	grpc.ClientConnInterface
	then func(error)
}

func (c afterCall) Invoke(ctx context.Context, method string, req, res any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, req, res, options...)
	c.then(err)
	return err
}

func TestGoClientCallsAnActorOnce(t *testing.T) {
	conn := serveClientScript(t)
	var n int64
	for want := range int64(2) {
		equal(t, client.CallActor(t.Context(), twice{conn}, clientActor, "add", nil, &n), nil)
		equal(t, n, want+1)
	}
	for range 2 {
		var result any
		own := func(req *appv1.CallActorRequest) { req.RequestId = "mine" }
		equal(t, client.CallActor(t.Context(), conn, clientActor, "add", map[string]int{"n": 1<<53 + 1}, &result, own), nil)
		equal(t, result, json.Number("9007199254740995"))
	}

	var state struct{ N int64 }
	_, err := client.GetActor(t.Context(), conn, clientActor, &state)
	equal(t, err, nil)
	equal(t, state.N, int64(1<<53+3))
	_, err = client.GetActor(t.Context(), conn, clientActor, &state, func(req *appv1.GetActorRequest) { req.AtSeq = 1 })
	equal(t, err, nil)
	equal(t, state.N, int64(1))
}

func TestGoClientReportsRejectionsAndFailures(t *testing.T) {
	attempts := 0
	conn := afterCall{serveClientScript(t), func(error) { attempts++ }}
	add := func(n any) error {
		return client.CallActor(t.Context(), conn, clientActor, "add", map[string]any{"n": n}, nil)
	}
	err := add(-1)
	rejection, ok := errors.AsType[*client.RejectedError](err)
	if !ok || rejection.Reason != "below zero" || status.Code(err) != codes.FailedPrecondition {
		t.Errorf("got %v, want the rejection", err)
	}
	err = add("text")
	failure, ok := errors.AsType[*client.ScriptError](err)
	if !ok || !strings.Contains(failure.Reason, "counter.star:3") || status.Code(err) != codes.Internal {
		t.Errorf("got %v, want the failure", err)
	}
	equal(t, attempts, 2)
}

func TestGoClientOutlastsTheWaitForADeferredResult(t *testing.T) {
	conn := serveClientScript(t)
	var got []codes.Code
	wakeAfterWait := afterCall{conn, func(err error) {
		got = append(got, status.Code(err))
		if err != nil {
			equal(t, client.CallActor(t.Context(), conn, clientActor, "wake", nil, nil), nil)
		}
	}}
	var n int
	equal(t, client.CallActor(t.Context(), wakeAfterWait, clientActor, "wait", nil, &n), nil)
	equal(t, n, 1)
	equal(t, got, []codes.Code{codes.DeadlineExceeded, codes.OK})
}
