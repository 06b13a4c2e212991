package commands

import "github.com/spf13/cobra"

// addCompletion adds `granary completion`, which cobra writes, in the manner of the other commands.
func (a *app) addCompletion(root *cobra.Command) {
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
		a.group(cmd)
	}
}
