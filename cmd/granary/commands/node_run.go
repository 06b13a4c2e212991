package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cmd/granary/config"
	"github.com/granary-dev/granary/internal/base/certs"
	"github.com/granary-dev/granary/internal/base/netaddr"
	"github.com/granary-dev/granary/persistence/entry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shutdownTime is how long a node may take to commit what is in flight.
const shutdownTime = 30 * time.Second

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
	_ = cmd.RegisterFlagCompletionFunc("log-level", cobra.FixedCompletions([]string{"debug", "info", "warn", "error"}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("log-format", cobra.FixedCompletions([]string{"text", "json"}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.MarkFlagDirname("data-dir")
}

// configuration is what flags and the other sources set together.
func (a *app) configuration(cmd *cobra.Command, s config.Sources) (*config.Effective, error) {
	s.Flags, s.CheckLimits, s.Limits = cmd.Flags(), a.CheckLimits, a.configLimits()
	c, err := config.Load(s)
	var problems config.Problems
	if !errors.As(err, &problems) {
		return c, err
	}
	f := usageFailure(cmd, "%s: %s", cmd.CommandPath(), problems[0])
	f.noun = "also"
	for _, p := range problems[1:] {
		what := p.String()
		field, _, _ := strings.Cut(what, ": ")
		f.fields = append(f.fields, fieldProblem{field, strings.TrimPrefix(what, field+": ")})
	}
	return nil, f
}

// configLimits are the limits that a configuration can set.
func (a *app) configLimits() (all []config.Limit) {
	for _, l := range a.Limits {
		all = append(all, config.Limit(l))
	}
	return all
}

// runNode runs a node until a signal, or until it ends by itself.
func (a *app) runNode(ctx context.Context, command string, c *config.Effective) error {
	signal.Ignore(syscall.SIGPIPE) // a node goes on when whoever reads its log is gone
	n := &nodeRun{NodeOptions: NodeOptions{Config: c.Config, Version: readBuild().Version, Catalog: a.Catalog}, command: command}
	if n.Supervise && a.Executable != "" && a.Supervised == nil {
		return a.superviseNode(ctx, n)
	}
	return a.node(ctx, n)
}

func (a *app) node(ctx context.Context, n *nodeRun) (err error) {
	temporary := n.DataDir == ""
	if a.Supervised != nil {
		n.Listener = a.Supervised.Listener
	}
	if temporary && a.Supervised != nil {
		n.DataDir = a.Supervised.Temporary // it outlives this process
	} else if temporary {
		if n.DataDir, err = temporaryFolder(); err != nil {
			return err
		}
		remove := func() { removeFolder(n.DataDir) }
		defer remove()
		a.beforeExit(remove)
	}
	n.Logger = a.logger(&n.Config)
	node, err := a.StartNode(ctx, n.NodeOptions)
	if err != nil {
		return startFailure(n, err)
	}
	a.announce(ctx, node.Addr(), &n.Config, temporary)
	select {
	case err := <-node.Done():
		if err == nil {
			err = errors.New("unexpected exit")
		}
		return failed("check the log above, then restart with the same data directory",
			"%s: the node at %s stopped: %w", n.command, node.Addr(), err)
	case <-ctx.Done():
		return a.stop(ctx, n.command, node)
	}
}

// limitTable are the limits of a node, a line each.
func (a *app) limitTable() string {
	if len(a.Limits) == 0 {
		return ""
	}
	var s strings.Builder
	s.WriteString("\nGateway limits (--limit NAME=VALUE) and their defaults:\n\n")
	for _, l := range a.Limits {
		fmt.Fprintf(&s, "  %-16s %-10s %s\n", l.Name, l.Default, l.Doc)
	}
	return s.String()
}

// stop shuts the node down. Nothing acknowledged is lost however it ends.
func (a *app) stop(ctx context.Context, command string, node Node) error {
	if a.format != formatJSON {
		fmt.Fprintln(a.Err, "stopping: committing in-flight events; signal again to exit immediately")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTime)
	defer cancel()
	if err := node.Shutdown(ctx); err != nil {
		return failed("restart with the same data directory; acknowledged events are safe",
			"%s: the node at %s did not stop cleanly: %w", command, node.Addr(), err)
	}
	return nil
}

func (a *app) logger(c *config.Config) *slog.Logger {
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
		return &failure{exit: ExitFailed, problem: n.command + ": interrupted during startup", cause: err}
	case errors.Is(err, entry.ErrCorrupt):
		next = "back up the directory; granary verify --data-dir " + shellQuote(n.DataDir) + " shows what is corrupt"
	}
	return failed(next, "%s: cannot start the node on %s with data directory %s: %w", n.command, n.Listen.API,
		n.DataDir, err)
}

// readyJSON is what dev and start say under -o json when the node takes calls.
type readyJSON struct {
	Listen    string `json:"listen"`
	DataDir   string `json:"dataDir"`
	Temporary bool   `json:"temporary"`
}

// announce says where the node is and what to try first, if anybody still reads it.
func (a *app) announce(ctx context.Context, address string, c *config.Config, temporary bool) {
	if a.format == formatJSON {
		_ = a.printJSONLine(readyJSON{address, c.DataDir, temporary})
		return
	}
	bold := a.screen.out.bold
	kept := "persistent"
	if temporary {
		kept = "temporary, removed on exit"
	}
	fmt.Fprintf(a.Out, "%s is listening on %s for gRPC and JSON\n", bold("granary"), bold(address))
	fmt.Fprintf(a.Out, "  data     %s (%s)\n", c.DataDir, kept)
	scheme, try := "https", firstTryTLS(address, c.CertsDir)
	if c.CertsDir == "" {
		scheme, try = "http", a.firstTry(ctx, address)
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
	return "  granary status --target " + address + " --certs-dir " + shellQuote(dir) + "\n"
}

// firstTry are commands that work with this node: an event for one of its kinds, and two ways to look at the grain.
func (a *app) firstTry(ctx context.Context, address string) string {
	t := &target{address: hostPorts{hostPort(address)}, timeout: 2 * time.Second}
	suffix := ""
	if address != defaultTarget {
		suffix = " --target " + address
	}
	fallback := "  granary kind ls" + suffix + "\n"
	conn, err := t.dial()
	if err != nil {
		return fallback
	}
	defer conn.Close()
	ctx, cancel := conn.call(ctx)
	defer cancel()
	got, err := granaryv1.NewKindServiceClient(conn).List(ctx, &granaryv1.KindServiceListRequest{})
	if err != nil {
		return fallback
	}
	for _, k := range got.GetKinds() {
		for _, e := range kindOf(k).Events {
			if e.Example == nil || strings.HasPrefix(k.GetName(), "granary.") {
				continue
			}
			grain := k.GetName() + "/42"
			return "  " + exampleLine(grain, e, address) + "\n" +
				"  granary grain get " + grain + suffix + "\n" +
				"  curl -s http://" + address + "/granary.v1.GrainService/Get -H 'Content-Type: application/json' -d '{\"grain\":\"" + grain + "\"}'\n"
		}
	}
	return fallback
}
