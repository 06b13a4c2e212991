package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
)

// conventions is a section of the root's help.
const conventions = `  Results go to standard output and errors to standard error.
  JSON output (-o json) is stable: fields are only ever added.
  ls and list are the same command, and so are rm, delete and remove, except
  under app: "app list" edits a named list, and "app delete" deletes one key.`

// exits is the last section of every help text.
const exits = `  0  success
  1  the command failed or found a problem
  2  invalid usage; nothing was done
  3  the target node is unreachable or still starting
  4  a load test crossed a --fail-if threshold`

// printHelp prints the help of a command in the order of a manual page. It is our own, because the help of cobra puts
// the examples before the commands and has no exit codes, and that of charm.land/fang cuts examples that are wider than
// the terminal, asks the terminal for its colours, and writes to os.Stdout whatever the command's output is.
func printHelp(a *cli.App, cmd *cobra.Command) {
	s := sections{paint: a.Screen.Out}
	s.WriteString(cli.Reflow(cmp.Or(cmd.Long, cmd.Short)))
	if !cmd.HasParent() {
		s.add("GET STARTED", cmd.Example)
	}
	s.add("USAGE", "  "+usageLine(cmd))
	if len(cmd.Aliases) > 0 {
		s.add("ALIASES", "  "+cmd.NameAndAliases())
	}
	ungrouped := "COMMANDS"
	for _, g := range cmd.Groups() {
		s.add(g.Title, commandList(cmd, g.ID))
		ungrouped = "OTHER COMMANDS"
	}
	s.add(ungrouped, commandList(cmd, ""))
	if cmd.HasParent() {
		s.add("EXAMPLES", strings.Trim(cmd.Example, "\n"))
		s.add("FLAGS", flagList(cmd.LocalFlags()))
		s.add("INHERITED FLAGS", flagList(cmd.InheritedFlags()))
	} else {
		s.add("FLAGS", flagList(cmd.LocalFlags()))
		s.add("CONVENTIONS", conventions)
	}
	s.add("EXIT CODES", exits)
	fmt.Fprint(a.Out, s.String())
}

// helpCommand is `granary help COMMAND`, for those who ask that way.
func helpCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:    "help [COMMAND]",
		Short:  "Show help for a command",
		Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			found, rest, err := cmd.Root().Find(args)
			if err == nil && len(rest) > 0 && found.HasSubCommands() {
				return cli.NoSubcommand(found, rest)
			}
			printHelp(a, found)
			return nil
		},
	}
}

// sections is a help text in the making.
type sections struct {
	strings.Builder
	paint cli.Paint
}

func (s *sections) add(title, body string) {
	if body != "" {
		s.WriteString("\n" + s.paint.Bold(title) + "\n" + body + "\n")
	}
}

func usageLine(cmd *cobra.Command) string {
	line := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		return cmd.CommandPath() + " COMMAND"
	}
	return line
}

// addSection adds commands that the parent's help lists under one title.
func addSection(parent *cobra.Command, title string, commands []*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	parent.AddCommand(commands...)
}

// listUnder lists the named commands that the parent already has under one title.
func listUnder(parent *cobra.Command, title string, names ...string) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range parent.Commands() {
		if slices.Contains(names, c.Name()) {
			c.GroupID = title
		}
	}
}

func commandList(cmd *cobra.Command, group string) string {
	width := 0
	for _, c := range cmd.Commands() {
		width = max(width, len(c.Name()))
	}
	var lines []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() && c.GroupID == group {
			lines = append(lines, fmt.Sprintf("  %-*s  %s", width, c.Name(), c.Short))
		}
	}
	return strings.Join(lines, "\n")
}

func flagList(flags *pflag.FlagSet) string {
	return strings.TrimRight(flags.FlagUsagesWrapped(cli.HelpWidth), "\n")
}

// addCompletion adds `granary completion`, which cobra writes, in the manner of the other commands.
func addCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() != "completion" {
			continue
		}
		cmd.Short = "Generate a shell completion script"
		cmd.Long = "Prints a script that completes commands, flags, kinds and grains. " +
			"See \"granary completion SHELL --help\" for how to install it."
		cmd.Example = "  source <(granary completion bash)"
		for _, shell := range cmd.Commands() {
			shell.Short = "Generate the completion script for " + shell.Name()
		}
		cli.Group(cmd)
	}
}
