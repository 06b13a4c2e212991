package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/config"
	"github.com/granary-dev/granary/cli/supervise"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/netaddr"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shutdownTime is how long a node may take to commit what is in flight.
const shutdownTime = 30 * time.Second

// Host is what this binary provides for running nodes.
type Host struct {
	Version string
	// Start starts a node in this process.
	Start func(context.Context, NodeOptions) (Node, error)
	// Supervised is set if another process supervises this one.
	Supervised *supervise.Child
	// Limits are the gateway's limits, and CheckLimits validates values for them.
	Limits      []config.Limit
	CheckLimits func(map[string]string) error
}

// NodeOptions converts to commands.NodeOptions, which documents the fields.
type NodeOptions struct {
	config.Config
	Listener net.Listener
	Version  string
	Catalog  *grains.Catalog
	Logger   *slog.Logger

	DefaultReplicationFactor bool
	DefaultShards            bool
}

// Node has the methods of commands.Node.
type Node interface {
	Addr() string
	Shutdown(context.Context) error
	Done() <-chan error
	AwaitIdle(context.Context) error
}

// nodeRun is a node that is started by a command.
type nodeRun struct {
	NodeOptions
	// command that starts it: dev or start.
	command string
}

// bindConfiguration adds the flags by which a node is configured: all, or those of a node on its own.
func bindConfiguration(cmd *cobra.Command, alone bool) {
	f := cmd.Flags()
	config.Bind(f, alone)
	cli.CompleteFlag(cmd, "log-level", "debug", "info", "warn", "error")
	cli.CompleteFlag(cmd, "log-format", "text", "json")
	_ = cmd.MarkFlagDirname("data-dir")
}

// configuration is what flags and the other sources set together.
func configuration(cmd *cobra.Command, h *Host, s config.Sources) (*config.Effective, error) {
	s.Flags, s.CheckLimits, s.Limits = cmd.Flags(), h.CheckLimits, h.Limits
	c, err := config.Load(s)
	var problems config.Problems
	if !errors.As(err, &problems) {
		return c, err
	}
	f := cli.Usage(cmd, "%s: %s", cmd.CommandPath(), problems[0])
	f.Noun = "also"
	for _, p := range problems[1:] {
		field, problem, _ := strings.Cut(p, ": ")
		f.Fields = append(f.Fields, cli.FieldProblem{Field: field, Problem: problem})
	}
	return nil, f
}

// runNode runs a node until a signal, or until it ends by itself.
func runNode(ctx context.Context, a *cli.App, h *Host, command string, c *config.Effective) error {
	signal.Ignore(syscall.SIGPIPE) // a node goes on when whoever reads its log is gone
	n := &nodeRun{NodeOptions: NodeOptions{Config: c.Config, Version: h.Version, Catalog: a.Catalog}, command: command}
	n.DefaultReplicationFactor = !c.SetsReplicationFactor()
	n.DefaultShards = !c.SetsShards()
	if n.Supervise && a.Executable != "" && h.Supervised == nil {
		return superviseNode(ctx, a, h, n)
	}
	return serveNode(ctx, a, h, n)
}

func serveNode(ctx context.Context, a *cli.App, h *Host, n *nodeRun) (err error) {
	temporary := n.DataDir == ""
	if h.Supervised != nil {
		n.Listener = h.Supervised.Listener
	}
	if temporary && h.Supervised != nil {
		n.DataDir = h.Supervised.Temporary // it outlives this process
	} else if temporary {
		if n.DataDir, err = temporaryFolder(); err != nil {
			return err
		}
		remove := func() { removeFolder(n.DataDir) }
		defer remove()
		a.BeforeExit(remove)
	}
	n.Logger = newLogger(a, &n.Config)
	node, err := h.Start(ctx, n.NodeOptions)
	if err != nil {
		return startFailure(n, err)
	}
	announce(ctx, a, node.Addr(), &n.Config, temporary)
	select {
	case err := <-node.Done():
		if err == nil {
			err = errors.New("unexpected exit")
		}
		next := "check the log above, then restart with the same data directory"
		if strings.Contains(err.Error(), "the cluster rejected this node") {
			next = "fix that cause before a restart, or the cluster will reject the node again"
		}
		return cli.Fail(next, "%s: the node at %s stopped: %w", n.command, node.Addr(), err)
	case <-ctx.Done():
		return stopNode(ctx, a, n, node)
	}
}

// limitTable are the limits of a node, a line each.
func limitTable(h *Host) string {
	if len(h.Limits) == 0 {
		return ""
	}
	var s strings.Builder
	s.WriteString("\nGateway limits (--limit NAME=VALUE) and their defaults:\n\n")
	for _, l := range h.Limits {
		fmt.Fprintf(&s, "  %-16s %-10s %s\n", l.Name, l.Default, l.Doc)
	}
	return s.String()
}

// stopNode shuts the node down. Nothing acknowledged is lost however it ends.
func stopNode(ctx context.Context, a *cli.App, n *nodeRun, node Node) error {
	// A drain has no time limit here: Kubernetes kills the process when the grace period ends.
	if p, ok := node.(interface{ PrepareStop(context.Context) }); ok {
		p.PrepareStop(context.WithoutCancel(ctx))
	}
	if !a.JSON() {
		if n.ShutdownDelay > 0 {
			fmt.Fprintf(a.Err, "stopping: no longer ready; serving for up to %v (shutdown_delay)\n", n.ShutdownDelay)
		}
		fmt.Fprintln(a.Err, "stopping: committing in-flight events; signal again to exit immediately")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.ShutdownDelay+shutdownTime)
	defer cancel()
	if err := node.Shutdown(ctx); err != nil {
		return cli.Fail("restart with the same data directory; acknowledged events are safe",
			"%s: the node at %s did not stop cleanly: %w", n.command, node.Addr(), err)
	}
	return nil
}

func newLogger(a *cli.App, c *config.Config) *slog.Logger {
	options := &slog.HandlerOptions{Level: c.LogLevel}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(a.Err, options))
	}
	return slog.New(slog.NewTextHandler(a.Err, options))
}

// startFailure says why a node did not start, in one line.
func startFailure(n *nodeRun, err error) error {
	again := "granary " + n.command
	next := again + " --help"
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		next = again + " --listen 127.0.0.1:0 picks a free port; or stop the process that uses this one"
	case strings.Contains(err.Error(), "in use by another process"):
		next = "stop the other node, or use a different directory: " + again + " --data-dir DIR"
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EROFS), errors.Is(err, os.ErrPermission):
		next = again + " --data-dir DIR, with a writable directory"
	case errors.Is(err, context.Canceled):
		return &cli.Failure{Exit: cli.ExitFailed, Problem: n.command + ": interrupted during startup", Cause: err}
	case errors.Is(err, entry.ErrCorrupt):
		next = "back up the directory; granary verify --data-dir " + cli.ShellQuote(n.DataDir) + " shows what is corrupt"
	}
	return cli.Fail(next, "%s: cannot start the node on %s with data directory %s: %w", n.command, n.Listen.API,
		n.DataDir, err)
}

// readyJSON is what dev and start say under -o json when the node takes calls.
type readyJSON struct {
	Listen    string `json:"listen"`
	DataDir   string `json:"dataDir"`
	Temporary bool   `json:"temporary"`
}

// announce says where the node is and what to try first, if anybody still reads it.
func announce(ctx context.Context, a *cli.App, address string, c *config.Config, temporary bool) {
	if a.JSON() {
		_ = a.PrintJSONLine(readyJSON{address, c.DataDir, temporary})
		return
	}
	bold := a.Screen.Out.Bold
	kept := "persistent"
	if temporary {
		kept = "temporary, removed on exit"
	}
	fmt.Fprintf(a.Out, "%s is listening on %s for gRPC and JSON\n", bold("granary"), bold(address))
	fmt.Fprintf(a.Out, "  data     %s (%s)\n", c.DataDir, kept)
	scheme, try := "https", firstTryTLS(address, c.CertsDir)
	if c.CertsDir == "" {
		scheme, try = "http", firstTry(ctx, address)
	}
	fmt.Fprintf(a.Out, "  console  %s://%s/ui/\n", scheme, netaddr.Dialable(address, "127.0.0.1"))
	if c.Metrics {
		fmt.Fprintf(a.Out, "  metrics  %s://%s/metrics\n", scheme, address)
	}
	fmt.Fprintf(a.Out, "\nTry in another terminal:\n%s\nPress Ctrl-C to stop.\n", try)
}

// firstTryTLS suggests a command for a node with certificates, which never name a wildcard address.
func firstTryTLS(address, dir string) string {
	if !certs.Exists(filepath.Join(dir, certs.ClientCert)) {
		dir = "CLIENT_DIR"
	}
	address = netaddr.Dialable(address, "127.0.0.1")
	return "  granary status --target " + address + " --certs-dir " + cli.ShellQuote(dir) + "\n"
}

// firstApp counts the visits of each user.
const firstApp = "{app: try, events: {visit: {fields: {user: string}}}, " +
	"entities: {user: {key: user, features: {visits: {count: visit}}}}}"

// firstTry returns commands that work with this node: an app, an event for one of its kinds, and two ways to look at
// the grain.
func firstTry(ctx context.Context, address string) string {
	t := &cli.Target{Addresses: []string{address}, Timeout: 2 * time.Second}
	suffix := cli.TargetFlag(address)
	kinds, _ := cli.FetchKinds(ctx, t.Call("dev")) // a suggestion does not need them
	apply := ""
	if slices.ContainsFunc(kinds, func(k *granaryv1.Kind) bool { return k.GetName() == app.EntityKind }) {
		apply = "  echo '" + firstApp + "' | granary app apply -" + suffix + "\n"
	}
	for _, k := range kinds {
		for _, e := range k.GetEvents() {
			if !json.Valid([]byte(e.GetExample())) || strings.HasPrefix(k.GetName(), "granary.") {
				continue
			}
			grain := k.GetName() + "/42"
			return apply + "  " + cli.ExampleLine(grain, e.GetName(), json.RawMessage(e.GetExample()), address) + "\n" +
				"  granary grain get " + grain + suffix + "\n" +
				"  curl -s http://" + address +
				"/granary.v1.GrainService/Get -H 'Content-Type: application/json' -d '{\"grain\":\"" + grain + "\"}'\n"
		}
	}
	return apply + "  granary kind ls" + suffix + "\n"
}

// StartTemporaryNode starts a node on loopback in this process. Stopping it removes its data.
func StartTemporaryNode(ctx context.Context, a *cli.App, h *Host, shards int) (_ Node, stop func(), err error) {
	const next = "set TMPDIR to a writable directory with free space"
	c, err := config.Load(config.Sources{Form: config.Alone})
	if err != nil {
		return nil, nil, err
	}
	c.Listen.API, c.Shards, c.LogLevel = "127.0.0.1:0", shards, slog.LevelError
	if c.DataDir, err = os.MkdirTemp("", "granary-eval-"); err != nil {
		return nil, nil, cli.Fail(next, "eval: %w", err)
	}
	remove := func() { removeFolder(c.DataDir) }
	a.BeforeExit(remove)
	node, err := h.Start(ctx,
		NodeOptions{Config: c.Config, Version: h.Version, Catalog: a.Catalog, Logger: newLogger(a, &c.Config)})
	if err != nil {
		remove()
		return nil, nil, cli.Fail(next, "eval: cannot start a temporary node: %w", err)
	}
	return node, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTime)
		defer cancel()
		_ = node.Shutdown(ctx) // its data is discarded
		remove()
	}, nil
}

// temporaryFolder makes the data folder of a node that has none.
func temporaryFolder() (string, error) {
	dir, err := os.MkdirTemp("", "granary-dev-")
	if err != nil {
		return "", cli.Fail("granary dev --data-dir DIR, with a writable directory",
			"dev: cannot create a temporary directory: %w", err)
	}
	return dir, nil
}

// removeFolder removes a temporary folder; none if there is none. What is left is in the system's temporary folder.
func removeFolder(dir string) {
	if dir != "" {
		_ = os.RemoveAll(dir)
	}
}

// superviseNode runs a node in a process of its own, and watches over it. On platforms without supervision it runs
// the node in this process.
func superviseNode(ctx context.Context, a *cli.App, h *Host, n *nodeRun) (err error) {
	if !supervise.Supported {
		return serveNode(ctx, a, h, n)
	}
	o := supervise.Options{Path: a.Executable, Args: a.Args, Out: cli.Unguarded(a.Out), Err: cli.Unguarded(a.Err),
		Say: supervise.Say(a.Err)}
	if n.DataDir == "" {
		if o.Temporary, err = temporaryFolder(); err != nil {
			return err
		}
		defer removeFolder(o.Temporary)
	}
	alone := "granary " + n.command + " --supervise=false"
	var lc net.ListenConfig
	if o.Listener, err = lc.Listen(ctx, "tcp", n.Listen.API); err != nil {
		n.DataDir += o.Temporary
		return startFailure(n, err)
	}
	s, err := supervise.New(o)
	if err != nil {
		return cli.Fail(alone, "%s: cannot supervise the node process: %w", n.command, err)
	}
	a.BeforeExit(func() {
		s.Kill()
		removeFolder(o.Temporary)
	})
	code, err := s.Run(ctx)
	var gaveUp *supervise.GaveUp
	switch {
	case errors.As(err, &gaveUp):
		return cli.Fail("see the log above for the cause; with --data-dir, acknowledged events are preserved",
			"%s: %w; not restarting it", n.command, err)
	case err != nil:
		return cli.Fail(alone, "%s: %w", n.command, err)
	case code != cli.ExitDone:
		return &cli.Failure{Exit: code, Problem: n.command + ": the node process exited", Reported: true}
	}
	return nil
}
