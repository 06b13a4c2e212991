package commands

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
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
		title := "EXAMPLES"
		if !cmd.HasParent() {
			title = "GET STARTED"
		}
		if !strings.Contains(text, "\n"+title+"\n  ") || !strings.HasSuffix(text, "\nexit 0\n") {
			t.Errorf("%s --help failed or has no example:\n%s", cmd.CommandPath(), text)
		}
	}
	datadriven.RunTest(t, "testdata/help.txt", func(*testing.T, *datadriven.TestData) string {
		var out strings.Builder
		for _, command := range []string{"", "import", "eval", "start", "grain", "grain get"} {
			fmt.Fprintf(&out, "==== granary %s\n%s", command, s.granary(command+" --help", ""))
		}
		return out.String()
	})
}

// pflag takes any backquoted word of a usage string as the placeholder.
func TestFlagPlaceholders(t *testing.T) {
	known := strings.Fields(`HOST:PORT NAME=VALUE date directory distribution duration file format id level mode name
		CEL I/N policy prefix column=type FIELD=N FIELD=FRACTION exponent text field=file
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
		"topic remvoe orders":              "did you mean: granary topic remove\nexit 2",
		"grain --exact list account":       "unknown flag: --exact",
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

func TestAliasesAreConsistent(t *testing.T) {
	s := &session{t: t, target: "none", dir: "none"}
	for _, cmd := range documented(newRoot(new(cli.App), Environment{}))[1:] {
		for verb, names := range map[string][]string{"List": {"ls", "list"}, "Delete a": {"rm", "delete", "remove"}} {
			named := slices.ContainsFunc(names, func(name string) bool { return cmd.Name() == name || cmd.HasAlias(name) })
			if !named {
				if strings.HasPrefix(cmd.Short, verb+" ") && !cmd.HasSubCommands() && cmd.Name() != "suspended" {
					t.Errorf("%s: name it one of %v", cmd.CommandPath(), names)
				}
				continue
			}
			if siblingNamed(cmd, names) {
				if len(cmd.Aliases) > 0 {
					t.Errorf("%s has the aliases %v, which could mean another command", cmd.CommandPath(), cmd.Aliases)
				}
				continue
			}
			for _, name := range names {
				line := strings.TrimPrefix(cmd.Parent().CommandPath(), "granary") + " " + name + " --help"
				want := "USAGE\n  " + cmd.CommandPath() + " "
				if got := s.granary(line, ""); !strings.Contains(got, want) || !strings.Contains(got, "\nALIASES\n") {
					t.Errorf("granary%s is not %s:\n%s", line, cmd.CommandPath(), got)
				}
			}
		}
	}
	for _, args := range []string{"--help", "DIR", "DIR --data-dir DIR/data"} {
		s.dir = t.TempDir()
		alias := strings.ReplaceAll(s.granary("backup restore "+args, ""), "backup restore", "restore")
		if want := s.granary("restore "+args, ""); alias != want {
			t.Errorf("backup restore %s:\n%s\nwant:\n%s", args, alias, want)
		}
	}
}

// TestHelpTerms keeps one meaning for each term that has several in messaging and storage systems.
func TestHelpTerms(t *testing.T) {
	qualified := regexp.MustCompile(`(?i)(log|acknowledgement) floor|(event-time|sync) watermark|dead-letter.topic`)
	for _, cmd := range documented(newRoot(new(cli.App), Environment{}))[1:] {
		prose, _, _ := strings.Cut(cmd.Long, "JSON output") // field names are released
		text := strings.Join(strings.Fields(cmd.Short+" "+prose+" "+cmd.LocalFlags().FlagUsages()), " ")
		banned := `floor|watermark`
		switch strings.Fields(cmd.CommandPath())[1] {
		case "topic", "subscription", "consume":
			banned += `|dead.letter`
		case "tail":
			banned, text = banned+`|subscription`, text+cmd.Long
		}
		if term := regexp.MustCompile(`(?i)` + banned).FindString(qualified.ReplaceAllString(text, "")); term != "" {
			t.Errorf(`%s: qualify %q, as in "log floor" or "dead-letter topic"; tail is a "live feed"`, cmd.CommandPath(), term)
		}
	}
}

func TestGetStartedWorks(t *testing.T) {
	p, err := node.Serve(t.Context(), node.ProcessOptions{Listen: "127.0.0.1:0",
		Options: node.Options{DataDir: t.TempDir(), Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Shutdown(context.Background()) }()
	dir := t.TempDir()
	rows := "id,time,card,amount,fraud\n"
	for i := range 60 {
		rows += fmt.Sprintf("p%d,%d,c%d,%d.50,%t\n", i, 1_750_000_000+3600*i, i%7, 20+i%9, i%11 == 0)
	}
	save := func(path string, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(dir+"/payments.csv", []byte(rows))
	inDir := strings.NewReplacer("payments.csv", dir+"/payments.csv", "app.yaml", dir+"/app.yaml")
	env := map[string]string{"GRANARY_TARGET": p.Addr()}
	_, steps, _ := strings.Cut(newRoot(new(cli.App), Environment{}).Example, "granary dev\n")
	var out, errs bytes.Buffer
	for line := range strings.SplitSeq(inDir.Replace(steps), "\n") {
		command, ok := strings.CutPrefix(line, "  granary ")
		if !ok {
			continue
		}
		command, file, redirected := strings.Cut(command, " > ")
		out.Reset()
		code := Run(t.Context(), Environment{Args: fields(t, command), Out: &out, Err: &errs,
			Getenv: func(name string) string { return env[name] }})
		if code != ExitDone {
			t.Fatalf("granary %s: exit %d\n%s", command, code, &errs)
		}
		if redirected {
			save(file, out.Bytes())
		}
	}
	if !strings.Contains(out.String(), "approve") {
		t.Errorf("the last step shows no decision:\n%s", &out)
	}
}
