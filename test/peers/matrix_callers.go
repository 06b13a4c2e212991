package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
)

// reference is the interface that the others are compared with.
const reference = "postgres"

var interfaces = []string{"grpc", "http", "go", "python", "typescript", "cli", reference}

// caller is an interface to a server.
type caller struct {
	name string
	host *host
	// slowness divides the number of calls.
	slowness int
	offers   func(call) bool
	// run returns the reply to each call, and the caller's CPU time in seconds.
	run func(context.Context, []call) ([]any, float64, error)
}

// connect returns the callers of the node.
func (b *bench) connect(ctx context.Context) ([]caller, error) {
	h, address := b.node.host, b.node.addresses[0]
	h.environ = append(h.environ, "GRANARY_TARGET="+address)
	conn, err := client.Dial(address)
	if err != nil {
		return nil, err
	}
	h.closeLater(conn)
	web := func(ctx context.Context, calls []call) ([]any, float64, error) { // a connection lasts for one row
		return inProcess(connectConn{caller: &httpCaller{address: address}}.call)(ctx, calls)
	}
	hasRPC, hasScript := func(c call) bool { return c.rpc != nil }, func(c call) bool { return c.script != nil }
	return []caller{
		{"grpc", h, 1, func(c call) bool { return c.rpc != nil || c.grpcOnly != nil },
			inProcess(func(ctx context.Context, c call) (any, error) { return c.grpcOnly.or(c.rpc)(ctx, b.node.conns[0]) })},
		{"http", h, 1, hasRPC, web},
		{"go", h, 1, hasRPC,
			inProcess(func(ctx context.Context, c call) (any, error) { return c.client.or(c.rpc)(ctx, conn) })},
		{"python", h, 1, hasScript, h.interpreter(ctx, "python3", "caller.py")},
		{"typescript", h, 1, hasScript, h.interpreter(ctx, "node", "caller.mjs")},
		{"cli", h, 30, func(c call) bool { return c.args != nil }, inProcess(b.command)},
	}, nil
}

func (b *bench) postgresCaller(h *host) caller {
	return caller{reference, h, 1, func(c call) bool { return c.postgres != nil },
		inProcess(func(ctx context.Context, c call) (any, error) { return c.postgres(ctx, b.postgres) })}
}

// inProcess charges the calls with the CPU time of this process and of the commands that it runs.
func inProcess(do func(context.Context, call) (any, error)) func(context.Context, []call) ([]any, float64, error) {
	return func(ctx context.Context, calls []call) (replies []any, _ float64, _ error) {
		before := ownCPU(syscall.RUSAGE_SELF) + ownCPU(syscall.RUSAGE_CHILDREN)
		for _, c := range calls {
			reply, err := do(ctx, c)
			if err != nil {
				return nil, 0, err
			}
			replies = append(replies, reply)
		}
		return replies, ownCPU(syscall.RUSAGE_SELF) + ownCPU(syscall.RUSAGE_CHILDREN) - before, nil
	}
}

func ownCPU(who int) float64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(who, &usage) // both arguments are valid
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func (b *bench) command(ctx context.Context, c call) (any, error) {
	args := append([]string{"--output=json"}, c.args...)
	if !slices.Contains(args, "restore") && !slices.Contains(args, "verify") { // these call no node
		args = append(args, "--timeout", settleTimeout.String())
	}
	cmd := b.node.host.command(ctx, b.node.v.binary.path, args...)
	cmd.Stdin = strings.NewReader(c.stdin)
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("granary %s: %w", strings.Join(c.args, " "), err)
	}
	return string(out), nil
}

// running returns a step that runs a command.
func running(args ...string) func(*bench, context.Context) error {
	return func(b *bench, ctx context.Context) error {
		_, err := b.command(ctx, call{args: args})
		return err
	}
}

// interpreter starts a script of test/peers/callers at its first call. The script measures its own CPU time.
func (h *host) interpreter(life context.Context, program, script string,
) func(context.Context, []call) ([]any, float64, error) {
	var in *json.Encoder
	var out *json.Decoder
	start := func() error {
		root, rootErr := os.Getwd()
		cmd := h.command(life, program, filepath.Join(root, "test/peers/callers", script))
		cmd.Env = append(cmd.Env, "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH="+filepath.Join(root, "client/python"))
		stdin, inErr := cmd.StdinPipe()
		stdout, outErr := cmd.StdoutPipe()
		err := errors.Join(rootErr, inErr, outErr, cmd.Start())
		if err == nil {
			in, out = json.NewEncoder(stdin), json.NewDecoder(stdout)
			h.onClose(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		}
		return err
	}
	return func(_ context.Context, calls []call) (_ []any, _ float64, err error) {
		if in == nil {
			err = start()
		}
		verbs := make([][]any, len(calls))
		for i, c := range calls {
			verbs[i] = c.script
		}
		if err == nil {
			err = in.Encode(verbs)
		}
		var answer struct {
			Replies []any
			Seconds float64
		}
		if err == nil {
			err = out.Decode(&answer)
		}
		return answer.Replies, answer.Seconds, err
	}
}

// connectConn makes unary calls as JSON over HTTP/1.1.
type connectConn struct {
	grpc.ClientConnInterface
	caller *httpCaller
}

// call prefers the plain route.
func (c connectConn) call(ctx context.Context, request call) (any, error) {
	if request.route == "" {
		return request.rpc(ctx, c)
	}
	body, err := c.caller.post(ctx, request.route, "", request.body)
	return string(body), err
}

// Invoke implements grpc.ClientConnInterface.
func (c connectConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	body, err := protojson.Marshal(request.(proto.Message))
	if err == nil {
		body, err = c.caller.post(ctx, method, "", string(body))
	}
	if err != nil {
		return err
	}
	return protojson.Unmarshal(body, response.(proto.Message))
}
