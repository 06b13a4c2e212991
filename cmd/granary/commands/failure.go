package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/internal/base/excerpt"
)

// failure is why a command did not do what it was asked: what happened and where, what is known of it, and what to type
// next. Every error that reaches the user is one.
type failure struct {
	exit int
	// problem is what went wrong and where, in one line.
	problem string
	// code, reason, values, fields and retryAfter are what a node said, if it said it.
	code   string
	reason string
	values map[string]string
	fields []fieldProblem
	// noun is what fields are where they are no fields of a request; "field" if it is empty.
	noun       string
	retryAfter string
	// next is what to type or to try, without a full stop.
	next  string
	cause error
	// told: another process has said it all.
	told bool
}

// fieldProblem is a field of a request that a node refused.
type fieldProblem struct {
	Field   string `json:"field"`
	Problem string `json:"problem"`
}

func (f *failure) Error() string { return f.problem }

func (f *failure) Unwrap() error { return f.cause }

// failed is a failure of a command that was understood.
func failed(next, format string, args ...any) *failure {
	err := fmt.Errorf(format, args...)
	return &failure{exit: ExitFailed, problem: err.Error(), next: next, cause: err}
}

// usageFailure is a failure of a command that was not understood.
func usageFailure(cmd *cobra.Command, format string, args ...any) *failure {
	f := failed(cmd.CommandPath()+" --help", format, args...)
	f.exit = ExitUsage
	return f
}

// failureJSON is the form of a failure under -o json.
type failureJSON struct {
	Exit       int               `json:"exit"`
	Message    string            `json:"message"`
	Code       string            `json:"code,omitempty"`
	Reason     string            `json:"reason,omitempty"`
	Metadata   map[string]string `json:"metadata,omitempty"`
	Fields     []fieldProblem    `json:"fields,omitempty"`
	RetryAfter string            `json:"retryAfter,omitempty"`
	Next       string            `json:"next,omitempty"`
}

// tell writes a failure to standard error.
func (a *app) tell(f *failure) {
	if f.told {
		return
	}
	if a.json() {
		text, err := json.Marshal(map[string]failureJSON{"error": {
			f.exit, f.problem, f.code, f.reason, f.values, f.fields, f.retryAfter, f.next,
		}})
		if err == nil {
			fmt.Fprintf(a.Err, "%s\n", text)
			return
		}
	}
	fmt.Fprint(a.Err, f.text(a.screen.err))
}

// text is the form of a failure for people.
func (f *failure) text(p paint) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n", p.red("error:"), plain(f.problem))
	if f.reason != "" {
		fmt.Fprintf(&b, "  reason: %s", plain(f.reason))
		for _, name := range slices.Sorted(maps.Keys(f.values)) {
			fmt.Fprintf(&b, " %s=%s", plain(name), plain(f.values[name]))
		}
		b.WriteString("\n")
	}
	for _, field := range f.fields {
		if strings.HasSuffix(f.problem, field.Field+": "+field.Problem) {
			continue // the first line says it
		}
		fmt.Fprintf(&b, "  %s %s: %s\n", cmp.Or(f.noun, "field"), plain(field.Field), plain(field.Problem))
	}
	if f.retryAfter != "" {
		fmt.Fprintf(&b, "  retry after: %s\n", f.retryAfter)
	}
	if f.next != "" {
		fmt.Fprintf(&b, "%s %s\n", p.bold("next:"), f.next)
	}
	return b.String()
}

// failureOf makes a failure of whatever a command returned.
func failureOf(cmd *cobra.Command, err error) *failure {
	var f *failure
	switch {
	case errors.As(err, &f):
		return f
	case errors.Is(err, context.Canceled):
		return &failure{exit: ExitFailed, problem: cmd.CommandPath() + ": interrupted", cause: err}
	}
	return &failure{exit: ExitFailed, problem: cmd.CommandPath() + ": " + err.Error(), cause: err}
}

// asFailure returns the failure in err, so that a command can set a better next step.
func asFailure(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	return failed("", "%w", err)
}

// hasCode reports whether the node answered with this code.
func (f *failure) hasCode(c codes.Code) bool { return f.code == codeName(c) }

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
