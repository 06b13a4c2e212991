// Package commands is the command line of granary: [Run] and the command tree. The commands are in groups beside
// it. Nothing there touches os.Args, os.Stdout or signals; all of that comes in with the [Environment], so
// that every command runs in a test as it runs in a shell.
package commands

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/admin"
	"github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/backup"
	"github.com/granary-dev/granary/cli/config"
	"github.com/granary-dev/granary/cli/eval"
	"github.com/granary-dev/granary/cli/grain"
	"github.com/granary-dev/granary/cli/load"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/cli/scoring"
	"github.com/granary-dev/granary/cli/sql"
	"github.com/granary-dev/granary/cli/supervise"
	"github.com/granary-dev/granary/cli/topic"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/verify"
)

// Exit codes of every command.
const (
	// ExitDone: the command did what it was asked.
	ExitDone = cli.ExitDone
	// ExitFailed: it was understood and tried, but did not succeed, or found something wrong.
	ExitFailed = cli.ExitFailed
	// ExitUsage: it was not understood, so nothing was tried.
	ExitUsage = cli.ExitUsage
	// ExitUnreachable: no node answered at the target, or the node is still starting.
	ExitUnreachable = cli.ExitUnreachable
	// ExitThreshold means that a load test ran correctly, but crossed a --fail-if threshold.
	ExitThreshold = cli.ExitThreshold
)

// Environment is all that commands see of the process they run in.
type Environment struct {
	// Args are the arguments behind the program's name.
	Args []string
	// In, Out and Err are the standard streams.
	In  io.Reader
	Out io.Writer
	Err io.Writer
	// Getenv looks environment variables up.
	Getenv func(string) string
	// Environ are all of them, as NAME=VALUE, for `granary start`.
	Environ []string
	// Signals that ask the program to stop: the first gracefully, the second at once. May be nil.
	Signals <-chan os.Signal
	// Exit ends the process at the second signal.
	Exit func(code int)
	// Executable is the path of this program, to start itself with; empty runs what it would start in this process.
	Executable string
	// Supervised is set in the process of a node that another process watches over; else nil.
	Supervised *supervise.Child
	// StartNode starts a node in this process, for `granary dev` and `granary start`.
	StartNode StartNode
	// Limits of the gateway of a node, and what is wrong with some of them by name and value.
	Limits      []Limit
	CheckLimits func(map[string]string) error
	// Catalog of the kinds that this build has, for `granary dev` and `granary verify`.
	Catalog *grains.Catalog
	// Verify checks a data folder: verify.Run.
	Verify func(context.Context, verify.Options) (*verify.Report, error)
}

// Run runs the command that the arguments name, and returns the exit code.
func Run(ctx context.Context, env Environment) int { return execute(ctx, newApp(env), env) }

func newApp(env Environment) *cli.App {
	a := &cli.App{Args: env.Args, In: env.In, Out: env.Out, Err: env.Err, Getenv: env.Getenv, Environ: env.Environ,
		Executable: env.Executable, Catalog: env.Catalog}
	a.DetectScreen()
	return a
}

func execute(ctx context.Context, a *cli.App, env Environment) int {
	ctx, stop := a.WatchSignals(ctx, env.Signals, env.Exit)
	defer stop()
	a.GuardTerminals()
	root, running := newRoot(a, env), false
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		running = true
		if cmd.Name() == cobra.ShellCompRequestCmd {
			cli.RegisterCompletions(root)
		}
		return resolveFlags(a, cmd)
	}
	root.SetArgs(a.Args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	cmd, err := root, unknownCommand(newRoot(a, env), a.Args) // a separate tree, because parsing changes it
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	if err == nil {
		return ExitDone
	}
	if !running && !errors.As(err, new(*cli.Failure)) { // cobra refused the arguments
		err = cli.Usage(cmd, "%v", err)
	}
	f := cli.FailureOf(cmd, err)
	f.Shorten(a.Args)
	a.Report(f)
	return f.Exit
}

// resolveFlags adds the environment to a command's parsed flags, and expands their paths.
func resolveFlags(a *cli.App, cmd *cobra.Command) error {
	defer cli.ExpandPathFlags(cmd.Flags())
	return a.ApplyEnv(cmd)
}

// resolveBeforeCompletion gives completions the target and the credentials that their commands would use. Cobra runs
// no hook of the command that it completes.
func resolveBeforeCompletion(a *cli.App, cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		resolveBeforeCompletion(a, c)
	}
	complete := cmd.ValidArgsFunction
	if complete == nil {
		return
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string,
	) ([]cobra.Completion, cobra.ShellCompDirective) {
		if resolveFlags(a, cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, typed)
	}
}

// Titles of sections in the help of several commands.
const (
	appsTitle    = "APPS"
	builtInTitle = "BUILT-IN KINDS"
)

// newRoot builds the command tree. A command group is a package under cli and one line here.
func newRoot(a *cli.App, env Environment) *cobra.Command {
	root := &cobra.Command{
		Use:   "granary",
		Short: "Real-time features and decisions in one binary",
		Long: `Granary is a cluster of virtual actors. Each user, product or account is a grain: an actor whose events are
journaled and replicated with Raft, and which recovers by replaying them.

The ready-made user, product and account give recommendations and fraud decisions. For your own logic, write an app:
one YAML file with events, features, rules, models and scripts. See docs/guides/choosing.md.`,
		Example: `  # Try the demo, a local cluster with sample traffic:
  granary demo
  # Or run a node of your own:
  granary dev
  # In another terminal, make an app from a file of yours, and load the file:
  granary app init --from payments.csv --label fraud --name shop --event payment > app.yaml
  granary app apply app.yaml
  granary import app shop payment payments.csv --history
  # Get a decision on a new event with the same columns, and its reasons:
  granary app send shop payment '{"id":"x1","card":"c1","amount":25}'
  granary app explain shop x1`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cli.NoSubcommand,
		Version:       readBuild().Version,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("granary {{.Version}}\n")
	root.PersistentFlags().VarP(&a.Format, "output", "o", "output `format`: table or json")
	cli.CompleteFlag(root, "output", cli.Formats...)
	root.SetFlagErrorFunc(flagFailure)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { printHelp(a, cmd) })
	root.SetHelpCommand(helpCommand(a))
	host := &run.Host{Version: root.Version, Supervised: env.Supervised, CheckLimits: env.CheckLimits,
		Start: func(ctx context.Context, o run.NodeOptions) (run.Node, error) {
			return env.StartNode(ctx, NodeOptions(o))
		}}
	for _, l := range env.Limits {
		host.Limits = append(host.Limits, config.Limit(l))
	}
	imports, evaluate := grain.ImportCommand(a), eval.Command(a, host)
	listUnder(imports, appsTitle, "app")
	listUnder(imports, builtInTitle, "ratings", "transactions")
	listUnder(evaluate, appsTitle, "app")
	listUnder(evaluate, builtInTitle, "fraud", "recommend")
	addSection(root, appsTitle, append(app.Commands(a), evaluate, imports))
	addSection(root, "RUN NODES", run.Commands(a, host))
	addSection(root, "ANALYZE", sql.Commands(a))
	addSection(root, "MESSAGING", topic.Commands(a))
	addSection(root, "WORK WITH GRAINS", grain.Commands(a))
	addSection(root, builtInTitle, []*cobra.Command{scoring.FraudCommand(a)})
	addSection(root, "OPERATE A CLUSTER", admin.Commands(a))
	addSection(root, "BACK UP AND RECOVER", backup.Commands(a, env.Verify))
	root.AddCommand(load.Command(a), grain.ProtoCommand(a), versionCommand(a))
	addCompletion(root)
	resolveBeforeCompletion(a, root)
	addAliases(root)
	return root
}

// synonyms are the names that a command also answers to if it has one of them.
var synonyms = [][]string{{"ls", "list"}, {"rm", "delete", "remove"}}

func addAliases(cmd *cobra.Command) {
	for _, names := range synonyms {
		if i := slices.Index(names, cmd.Name()); i >= 0 && !siblingNamed(cmd, names) {
			cmd.Aliases = slices.Concat(cmd.Aliases, names[:i], names[i+1:])
		}
	}
	for _, c := range cmd.Commands() {
		addAliases(c)
	}
}

// siblingNamed reports whether another command of the same group has one of the names.
func siblingNamed(cmd *cobra.Command, names []string) bool {
	return slices.ContainsFunc(cmd.Parent().Commands(), func(c *cobra.Command) bool {
		return c != cmd && slices.Contains(names, c.Name())
	})
}

// NodeOptions say how a node is to run.
type NodeOptions struct {
	// Config as it is in force. The data folder is given; without a listener it listens at Listen.API.
	config.Config
	// Listener to serve instead, if another process has opened it; else nil.
	Listener net.Listener
	// Version of this binary.
	Version string
	// Catalog of the kinds it runs.
	Catalog *grains.Catalog
	// Logger takes what the node has to say.
	Logger *slog.Logger
	// DefaultReplicationFactor is set if no source names a replication factor, so that any cluster's is expected.
	DefaultReplicationFactor bool
	// DefaultShards is the same for the number of shards.
	DefaultShards bool
}

// Limit is something that a node lets clients have only so much of.
type Limit struct {
	// Name, Default value and what it is.
	Name, Default, Doc string
}

// Node is a running node.
type Node interface {
	// Addr is the HOST:PORT it listens at.
	Addr() string
	// Shutdown refuses new events with a retryable error, commits those in flight, and returns when all is closed.
	Shutdown(ctx context.Context) error
	// Done yields the reason when the node ends by itself.
	Done() <-chan error
	// AwaitIdle returns once all accepted events, and the sends that they caused, are applied.
	AwaitIdle(ctx context.Context) error
}

// StartNode starts a node and returns when it takes calls. Its errors are one line that says why: a port in use, a
// folder that another process holds, that is of a newer format or cannot be written.
type StartNode func(ctx context.Context, o NodeOptions) (Node, error)
