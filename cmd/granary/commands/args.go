package commands

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cmd/granary/nearest"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// group is a command that only holds others.
func group(cmd *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	cmd.Args = noSubcommand
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return usageFailure(cmd, "%s requires a subcommand: %s", cmd.CommandPath(), strings.Join(commandNames(cmd.Commands()), ", "))
	}
	cmd.AddCommand(commands...)
	return cmd
}

// group is [Group] for subcommands that share the target's flags.
func (t *target) group(cmd *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	t.addTo(cmd)
	return group(cmd, commands...)
}

// noSubcommand refuses arguments of a command that only holds others: they were meant to name one.
func noSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	f := usageFailure(cmd, "%s: unknown command %q", cmd.CommandPath(), args[0])
	word := args[0]
	if word == "list" { // too many edits away to be found
		word = "ls"
	}
	if name := nearest.Name(word, commandNames(cmd.Commands())); name != "" {
		f.next = "did you mean: " + cmd.CommandPath() + " " + name
	}
	return f
}

func commandNames(commands []*cobra.Command) []string {
	var names []string
	for _, c := range commands {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}

// noArguments is for commands without arguments.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usageFailure(cmd, "%s takes no arguments; got %q", cmd.CommandPath(), args[0])
	}
	return nil
}

// authArgs counts arguments without quoting them, since one may be a token.
func authArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return usageFailure(cmd, "%s takes %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

// namedArguments requires one argument for each name.
func namedArguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != len(names) {
			return usageFailure(cmd, "%s takes %s, but got %s", cmd.CommandPath(), strings.Join(names, " and "),
				several(len(args), "argument"))
		}
		return nil
	}
}

// completeGrain offers the kinds, and behind a kind its keys.
func completeGrain(t *target) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		const none = cobra.ShellCompDirectiveNoFileComp
		if len(args) > 0 {
			return nil, none
		}
		kind, prefix, hasKey := strings.Cut(typed, "/")
		if !hasKey {
			return kindNames(cmd.Context(), t.callFor(cmd), "/"), none | cobra.ShellCompDirectiveNoSpace
		}
		req := &granaryv1.ListRequest{Kind: kind, Prefix: prefix, PageSize: 50}
		page, _ := granaryv1.NewGrainServiceClient(t.callFor(cmd)).List(cmd.Context(), req) // a failure offers nothing
		for _, g := range page.GetGrains() {
			names = append(names, g.GetGrain())
		}
		return names, none
	}
}

// kindNames are the names of the kinds, each with a suffix; none if the node does not answer.
func kindNames(ctx context.Context, conn grpc.ClientConnInterface, suffix string) (names []string) {
	kinds, _ := fetchKinds(ctx, conn)
	for _, k := range kinds {
		names = append(names, k.GetName()+suffix)
	}
	return names
}
