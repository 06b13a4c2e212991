package commands

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/internal/cli"
)

// documented returns cmd and its visible descendants, except the per-shell completion commands that cobra writes.
func documented(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() && cmd.Name() != "completion" {
			all = append(all, documented(c)...)
		}
	}
	return all
}

// TestHelp pins the layout of help pages. TestReference pins the text of every command.
func TestHelp(t *testing.T) {
	s := &session{t: t, target: "none", dir: "none"}
	for _, cmd := range documented(newRoot(new(cli.App), Environment{})) {
		text := s.granary(strings.TrimPrefix(cmd.CommandPath(), "granary")+" --help", "")
		if !strings.Contains(text, "\nEXAMPLES\n  ") || !strings.HasSuffix(text, "\nexit 0\n") {
			t.Errorf("%s --help failed or has no example:\n%s", cmd.CommandPath(), text)
		}
	}
	datadriven.RunTest(t, "testdata/help.txt", func(*testing.T, *datadriven.TestData) string {
		var out strings.Builder
		for _, command := range []string{"", "start", "grain", "grain get"} {
			fmt.Fprintf(&out, "==== granary %s\n%s", command, s.granary(command+" --help", ""))
		}
		return out.String()
	})
}

// pflag takes any backquoted word of a usage string as the placeholder.
func TestFlagPlaceholders(t *testing.T) {
	known := strings.Fields(`HOST:PORT NAME=VALUE date directory distribution duration file format id level mode name
		CEL I/N policy prefix column=type
		node number position rate seed size source time type action column delay field=column field=factor field=value
		key kind table mark names order rating separator set sign unit words zone URL audience claim fraction role condition`)
	for _, cmd := range documented(newRoot(new(cli.App), Environment{})) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			name, _ := pflag.UnquoteUsage(f)
			ok := slices.Contains(known, name)
			if f.Value.Type() == "bool" {
				ok = name == ""
			}
			if !ok {
				t.Errorf("%s --%s has the placeholder %q; want one of %v", cmd.CommandPath(), f.Name, name, known)
			}
		})
	}
}

func TestExamplesParse(t *testing.T) {
	invocation := regexp.MustCompile(`(?m)(?:^ +|\| |\()granary ((?:'[^']*'|[^'|<>)&#\n])+)`)
	for _, cmd := range documented(newRoot(new(cli.App), Environment{})) {
		examples := invocation.FindAllStringSubmatch(cmd.Example, -1)
		if len(examples) == 0 {
			t.Errorf("%s: no example runs granary", cmd.CommandPath())
		}
		for _, example := range examples {
			found, args, err := newRoot(new(cli.App), Environment{}).Find(fields(t, example[1]))
			if err == nil {
				err = found.ParseFlags(args)
			}
			if err == nil {
				err = found.ValidateArgs(found.Flags().Args())
			}
			if err != nil {
				t.Errorf("granary %s: %v", example[1], err)
			}
		}
	}
}

func TestMistypedCommand(t *testing.T) {
	s := &session{t: t, target: startFake(t).address, dir: "none"}
	const status = "unknown command \"statsu\"\nnext: did you mean: granary status\nexit 2"
	for line, want := range map[string]string{
		"statsu --target":                  status,
		"--target statsu":                  status,
		"statsu --help":                    status,
		"statsu -x --watch":                status,
		"statsu --target -o json":          `"next":"did you mean: granary status"`,
		"cluster status --target":          `unknown command "cluster"`,
		"grain histroy account/1 --newest": "did you mean: granary grain history\nexit 2",
		"node list --target":               "did you mean: granary node ls\nexit 2",
		"load run prob --for 1s":           "did you mean: granary load run probe\nexit 2",
		"grain --newest history account/1": "unknown flag: --newest",
		"status --wacth":                   "did you mean --watch?",
		"--help status":                    "exit 0",
		"help status":                      "exit 0",
	} {
		if got := s.granary(line, ""); !strings.Contains(got, want) {
			t.Errorf("granary %s: want %q in:\n%s", line, want, got)
		}
	}
}
