package lint

import (
	"go/build"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// command is a run of `go test`, or of a binary that it has linked.
type command struct {
	packages []string
	// options has the flags, without their dashes and "test.", and the environment variables.
	options map[string]string
	// run and skip are nil without their flags.
	run, skip *regexp.Regexp
}

// stageCommands returns the tests that `.ci/run` runs with some arguments, from a dry run of its make targets.
func stageCommands(t *testing.T, args ...string) []command {
	stages := strings.Fields(output(t, ".ci/run", append([]string{"--list"}, args...)...))
	script := output(t, "make", append([]string{"--dry-run"}, stages...)...)
	script = regexp.MustCompile(`(?m)^scripts/test\.sh \S+`).ReplaceAllStringFunc(script, func(call string) string {
		return output(t, "scripts/test.sh", strings.Fields(call)[1], "-n")
	})
	return parseCommands(script)
}

var (
	goTest       = regexp.MustCompile(`^(.*)\bgo test ([^|]*(?:\|\S[^|]*)*)`) // up to a pipe
	linkedBinary = regexp.MustCompile(`/(build/\w+\.test)"(.*)`)
)

// parseCommands leaves out the race detector's runs, in which some tests skip themselves.
func parseCommands(script string) (commands []command) {
	linked := map[string]string{}
	for line := range strings.Lines(script) {
		var words string
		if m := goTest.FindStringSubmatch(line); m != nil {
			words = m[1] + m[2]
		} else if m := linkedBinary.FindStringSubmatch(line); m != nil {
			words = linked[m[1]] + m[2]
		}
		c := parseCommand(words)
		switch {
		case c.has("c"):
			linked[c.options["o"]] = "-tags=" + c.options["tags"] + " " + c.packages[0]
		case len(c.packages) > 0 && !c.has("race"):
			commands = append(commands, c)
		}
	}
	return commands
}

func parseCommand(text string) command {
	c := command{options: map[string]string{}}
	words := strings.Fields(strings.ReplaceAll(text, "'", ""))
	for i := 0; i < len(words); i++ {
		if words[i] == "." || strings.HasPrefix(words[i], "./") {
			c.packages = append(c.packages, words[i])
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimLeft(words[i], "-"), "test."), "=")
		if !hasValue && slices.Contains([]string{"run", "skip", "tags", "o"}, name) {
			i++
			value = words[i]
		}
		c.options[name] = value
	}
	c.run, c.skip = c.pattern("run"), c.pattern("skip")
	return c
}

func (c command) pattern(option string) *regexp.Regexp {
	if !c.has(option) {
		return nil
	}
	return regexp.MustCompile(c.options[option])
}

func (c command) has(option string) bool {
	_, ok := c.options[option]
	return ok
}

// selects reports whether the command runs a test on Linux.
func (c command) selects(test testFunc) bool {
	lacks := func(gate string) bool { return !c.has(gate) }
	if !slices.ContainsFunc(c.packages, test.isIn) || slices.ContainsFunc(test.gates, lacks) {
		return false
	}
	if c.run != nil && !c.run.MatchString(test.name) || c.skip != nil && c.skip.MatchString(test.name) {
		return false
	}
	context := build.Default
	context.GOOS, context.CgoEnabled, context.BuildTags = "linux", false, strings.Split(c.options["tags"], ",")
	compiled, _ := context.MatchFile(path.Join(root, path.Dir(test.file)), path.Base(test.file))
	return compiled
}
