package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/spelling"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Group is a command that only holds others.
func Group(cmd *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	cmd.Args = NoSubcommand
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return Usage(cmd, "%s requires a subcommand: %s", cmd.CommandPath(), strings.Join(subcommandNames(cmd), ", "))
	}
	cmd.AddCommand(commands...)
	return cmd
}

// Group is [Group] for subcommands that share the target's flags.
func (t *Target) Group(cmd *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	t.AddTo(cmd)
	return Group(cmd, commands...)
}

// NoSubcommand refuses arguments of a command that only holds others: they were meant to name one.
func NoSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	f := Usage(cmd, "%s: unknown command %q", cmd.CommandPath(), args[0])
	if name := spelling.Nearest(args[0], SubcommandWords(cmd)); name != "" {
		f.Next = "did you mean: " + cmd.CommandPath() + " " + name
	}
	return f
}

// SubcommandWords returns the names of the visible subcommands, and then their aliases.
func SubcommandWords(cmd *cobra.Command) []string {
	words := subcommandNames(cmd)
	for _, c := range cmd.Commands() {
		words = append(words, c.Aliases...)
	}
	return words
}

func subcommandNames(cmd *cobra.Command) (names []string) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}

// NoArgs is for commands without arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usage(cmd, "%s takes no arguments; got %q", cmd.CommandPath(), args[0])
	}
	return nil
}

// ExactArgs counts arguments without quoting them, since one may be a token.
func ExactArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return Usage(cmd, "%s takes %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

// NamedArgs requires one argument for each name.
func NamedArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != len(names) {
			return Usage(cmd, "%s takes %s, but got %s", cmd.CommandPath(), strings.Join(names, " and "),
				Plural(len(args), "argument"))
		}
		return nil
	}
}

// CompleteGrain offers the kinds, and behind a kind its keys.
func CompleteGrain(t *Target) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		const none = cobra.ShellCompDirectiveNoFileComp
		if len(args) > 0 {
			return nil, none
		}
		kind, prefix, hasKey := strings.Cut(typed, "/")
		if !hasKey {
			return KindNames(cmd.Context(), t.For(cmd), "/"), none | cobra.ShellCompDirectiveNoSpace
		}
		req := &granaryv1.ListRequest{Kind: kind, Prefix: prefix, PageSize: 50}
		page, _ := granaryv1.NewGrainServiceClient(t.For(cmd)).List(cmd.Context(), req) // a failure offers nothing
		for _, g := range page.GetGrains() {
			names = append(names, g.GetGrain())
		}
		return names, none
	}
}

// KindNames are the names of the kinds, each with a suffix; none if the node does not answer.
func KindNames(ctx context.Context, conn grpc.ClientConnInterface, suffix string) (names []string) {
	kinds, _ := FetchKinds(ctx, conn)
	for _, k := range kinds {
		names = append(names, k.GetName()+suffix)
	}
	return names
}
