package commands

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
)

// unknownCommand reports a mistyped command. Cobra parses flags first, and would blame one of them or show the help.
func unknownCommand(root *cobra.Command, line []string) error {
	cmd, rest, _ := root.Find(line)
	if !cmd.HasSubCommands() {
		return nil
	}
	cmd.InitDefaultHelpFlag()
	cmd.FParseErrWhitelist.UnknownFlags = true
	_ = cmd.ParseFlags(rest) // the real run reports invalid flags
	args := cmd.Flags().Args()
	if len(args) == 0 {
		return nil
	}
	// Cobra adds its own commands later, and Find can take a valid command for the value of a misplaced flag.
	valid := cli.SubcommandWords(cmd)
	if cmd == root {
		valid = append(valid, "help", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd)
	}
	for _, word := range rest[:slices.Index(rest, args[0])+1] {
		if slices.Contains(valid, word) {
			return nil
		}
	}
	return cli.NoSubcommand(cmd, args)
}

// flagFailure is what is said about a flag that is unknown or has a wrong value.
func flagFailure(cmd *cobra.Command, err error) error {
	f := cli.Usage(cmd, "%s: %w", cmd.CommandPath(), err)
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		var names []string
		cmd.Flags().VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
		if name := spelling.Nearest(unknown.GetSpecifiedName(), names); name != "" {
			f.Next = "did you mean --" + name + "? See " + f.Next
		}
	}
	var wrong *pflag.InvalidValueError
	if errors.As(err, &wrong) {
		value := strconv.Quote(excerpt.RedactValue(wrong.GetValue()))
		f.Problem = cmd.CommandPath() + ": --" + wrong.GetFlag().Name + " " + value + ": " + wanted(wrong)
	}
	return f
}

// wanted says which values a flag takes. Our own kinds of flags say so themselves.
func wanted(wrong *pflag.InvalidValueError) string {
	switch wrong.GetFlag().Value.Type() {
	case "int", "uint32", "uint64":
		return "want a whole number"
	case "duration":
		if _, err := time.ParseDuration(wrong.GetValue()); err == nil { // but not one that will do
			return wrong.Unwrap().Error()
		}
		return "want a duration such as 500ms, 30s or 5m"
	case "float64":
		return "want a number"
	case "time":
		return "want a date such as 2018-04-01"
	case "bool":
		return "want true or false"
	case "text":
		return "want " + wrong.GetFlag().Usage[strings.LastIndex(wrong.GetFlag().Usage, ":")+2:]
	}
	return wrong.Unwrap().Error()
}
