//go:build unix

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// failureLines is how much of standard error fits in the summary of .ci/run.
const failureLines = 3

var (
	failedLine = regexp.MustCompile(`^\++ : failed at line (\d+)$`)
	// stderrNoise matches log records, stack traces and the end of a crash report of Node.js.
	stderrNoise = regexp.MustCompile(`^(time=|\{"time"|\s|\}?$|Node\.js v)`)
)

// tracedBash returns a command that stops at a script's first failure, and traces it for describeFailure.
func tracedBash(ctx context.Context, script string) *exec.Cmd {
	return exec.CommandContext(ctx, "bash", "-Eeuxo", "pipefail", "-c", `trap ': failed at line $LINENO' ERR; `+script)
}

// describeFailure returns the line at which a script failed, or else its last command, and then its last messages.
func describeFailure(script, stderr string) string {
	source := strings.Split(script, "\n")
	var place string
	var messages []string
	for line := range strings.SplitSeq(stderr, "\n") {
		failed := failedLine.FindStringSubmatch(line)
		switch {
		case failed != nil:
			n, _ := strconv.Atoi(failed[1])
			place = fmt.Sprintf("at line %d: %s", n, source[min(max(n, 1), len(source))-1])
		case !strings.HasPrefix(line, "+") && !stderrNoise.MatchString(line), strings.Contains(line, "[cause]: "):
			messages = append(messages, line)
		case strings.HasPrefix(line, "+") && !strings.HasPrefix(place, "at line"): // background jobs keep tracing
			place = "after " + strings.TrimLeft(line, "+ ")
		}
	}
	return place + "\n" + strings.Join(messages[max(0, len(messages)-failureLines):], "\n")
}

func TestDescribeFailure(t *testing.T) {
	const messages = `printf '%s\n' a b c time=1 d '  at frame' >&2` + "\n"
	for script, want := range map[string]string{
		"false | cat\ntrue": "at line 2: false | cat",
		"exit 1":            "after exit 1",
	} {
		stderr, _ := tracedBash(t.Context(), messages+script).CombinedOutput()
		want += "\nb\nc\nd"
		if got := describeFailure(messages+script, string(stderr)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
