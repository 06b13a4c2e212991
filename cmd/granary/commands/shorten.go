package commands

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/base/excerpt"
)

const (
	// maxQuotedArgument leaves grain names and ordinary paths intact.
	maxQuotedArgument = 400
	// maxFailureLine leaves room for the longest message of a node.
	maxFailureLine = 2000
	// maxFailureFields keeps a wrong file from being listed line by line.
	maxFailureFields = 20
)

// shorten bounds and redacts the input that a failure repeats. Libraries quote arguments in full.
func (f *failure) shorten(args []string) {
	var pairs []string
	for _, arg := range args {
		if _, value, ok := strings.Cut(arg, "="); ok && strings.HasPrefix(arg, "-") {
			arg = value
		}
		if len(arg) > maxQuotedArgument {
			pairs = append(pairs, strconv.Quote(arg), strconv.Quote(excerpt.Of(arg)), arg, excerpt.Of(arg))
		}
	}
	r := strings.NewReplacer(pairs...)
	f.problem = excerpt.Message(r.Replace(excerpt.Redact(f.problem)), maxFailureLine)
	f.next = excerpt.Message(r.Replace(excerpt.Redact(f.next)), maxFailureLine)
	if more := len(f.fields) - maxFailureFields; more > 1 {
		f.fields = append(f.fields[:maxFailureFields], fieldProblem{"…", fmt.Sprintf("%d more problems", more)})
	}
}
