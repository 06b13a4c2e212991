// Package commands is the command line of granary: one file for each command, and what they share.
//
// Here live flags, help texts, the forms of output, the wording of errors and the choice of an exit code. Here never
// lives what a command does: that is asked of a node over the public API, or of the package that owns it. Nothing here
// touches os.Args, os.Stdout or signals; all of that comes in with the [Environment], so that every command runs in a
// test as it runs in a shell.
//
// Invariant: standard output carries results and nothing else, in a form that -o json keeps stable; what went wrong is
// told on standard error, once, with what to type next; and the exit code is one of the four below.
package commands

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cmd/granary/config"
	"github.com/granary-dev/granary/cmd/granary/supervise"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/verify"
)

// Exit codes of every command.
const (
	// ExitDone: the command did what it was asked.
	ExitDone = 0
	// ExitFailed: it was understood and tried, but did not succeed, or found something wrong.
	ExitFailed = 1
	// ExitUsage: it was not understood, so nothing was tried.
	ExitUsage = 2
	// ExitUnreachable: no node answered at the target, or the node is still starting.
	ExitUnreachable = 3
	// ExitThreshold means that a load test ran correctly, but crossed a --fail-if threshold.
	ExitThreshold = 4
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

func newApp(env Environment) *app {
	a := &app{Args: env.Args, In: env.In, Out: env.Out, Err: env.Err, Getenv: env.Getenv, Environ: env.Environ,
		Executable: env.Executable, Catalog: env.Catalog}
	a.detectScreen()
	return a
}

func execute(ctx context.Context, a *app, env Environment) int {
	ctx, stop := a.watchSignals(ctx, env.Signals, env.Exit)
	defer stop()
	a.guardTerminals()
	root, running := newRoot(a, env), false
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		running = true
		defer expandPathFlags(cmd.Flags())
		return a.applyEnv(cmd)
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
	if !running && !errors.As(err, new(*failure)) { // cobra refused the arguments
		err = usageFailure(cmd, "%v", err)
	}
	f := failureOf(cmd, err)
	f.shorten(a.Args)
	a.tell(f)
	return f.exit
}

// newRoot builds the command tree. A command group is a package under internal/cli and one line here.
func newRoot(a *app, env Environment) *cobra.Command {
	root := &cobra.Command{
		Use:   "granary",
		Short: "Durable virtual actors in one binary",
		Long: `Granary runs event-sourced virtual actors, replicated with Raft. An actor is called a grain and is
addressed as KIND/KEY, where the kind is its type. A grain handles one event at a time (a turn) and records it in
a journal, so you can read its current state or any past state.

Results go to standard output and errors to standard error. JSON output (-o json) is stable: fields are only ever
added.`,
		Example: `  granary dev
  # In another terminal:
  granary load run transactions --rate 1000 --for 5s
  granary grain get account/42`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noSubcommand,
		Version:       readBuild().Version,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("granary {{.Version}}\n")
	root.PersistentFlags().VarP(&a.format, "output", "o", "output `format`: table or json")
	completeFlag(root, "output", formats...)
	root.SetFlagErrorFunc(flagFailure)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { a.help(cmd) })
	root.SetHelpCommand(a.helpCommand())
	host := &nodeHost{Version: root.Version, Supervised: env.Supervised, CheckLimits: env.CheckLimits,
		Start: func(ctx context.Context, o nodeOptions) (runningNode, error) {
			return env.StartNode(ctx, NodeOptions(o))
		}}
	for _, l := range env.Limits {
		host.Limits = append(host.Limits, config.Limit(l))
	}
	addSection(root, "RUN NODES", runCommands(a, host))
	addSection(root, "WORK WITH GRAINS", grainCommands(a))
	addSection(root, "ANALYZE", sqlCommands(a))
	addSection(root, "MESSAGING", topicCommands(a))
	addSection(root, "FRAUD AND RECOMMENDATIONS", scoringCommands(a, host))
	addSection(root, "OPERATE A CLUSTER", adminCommands(a, env.Verify))
	addSection(root, "BACK UP AND RECOVER", backupCommands(a))
	root.AddCommand(a.loadCommand(), a.protoCommand(), a.versionCommand())
	a.addCompletion(root)
	return root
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
}

// StartNode starts a node and returns when it takes calls. Its errors are one line that says why: a port in use, a
// folder that another process holds, that is of a newer format or cannot be written.
type StartNode func(ctx context.Context, o NodeOptions) (Node, error)
