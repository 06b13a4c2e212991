package cli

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

	"github.com/granary-dev/granary/internal/excerpt"
)

// Failure is why a command did not do what it was asked: what happened and where, what is known of it, and what to type
// next. Every error that reaches the user is one.
type Failure struct {
	Exit int
	// Problem is what went wrong and where, in one line.
	Problem string
	// Code, Reason, Values, Fields and retryAfter are what a node said, if it said it.
	Code   string
	Reason string
	Values map[string]string
	Fields []FieldProblem
	// Noun is what fields are where they are no fields of a request; "field" if it is empty.
	Noun       string
	retryAfter string
	// Next is what to type or to try, without a full stop.
	Next  string
	Cause error
	// Reported is set if the output or another process has already explained the failure.
	Reported bool
}

// FieldProblem is a field of a request that a node refused.
type FieldProblem struct {
	Field   string `json:"field"`
	Problem string `json:"problem"`
}

func (f *Failure) Error() string { return f.Problem }

func (f *Failure) Unwrap() error { return f.Cause }

// Fail is a failure of a command that was understood.
func Fail(next, format string, args ...any) *Failure {
	err := fmt.Errorf(format, args...)
	return &Failure{Exit: ExitFailed, Problem: err.Error(), Next: next, Cause: err}
}

// Usage is a failure of a command that was not understood.
func Usage(cmd *cobra.Command, format string, args ...any) *Failure {
	f := Fail(cmd.CommandPath()+" --help", format, args...)
	f.Exit = ExitUsage
	return f
}

// failureJSON is the form of a failure under -o json.
type failureJSON struct {
	Exit       int               `json:"exit"`
	Message    string            `json:"message"`
	Code       string            `json:"code,omitempty"`
	Reason     string            `json:"reason,omitempty"`
	Metadata   map[string]string `json:"metadata,omitempty"`
	Fields     []FieldProblem    `json:"fields,omitempty"`
	RetryAfter string            `json:"retryAfter,omitempty"`
	Next       string            `json:"next,omitempty"`
}

// Report writes a failure to standard error.
func (a *App) Report(f *Failure) {
	if f.Reported {
		return
	}
	if a.JSON() {
		text, err := json.Marshal(map[string]failureJSON{"error": {
			f.Exit, f.Problem, f.Code, f.Reason, f.Values, f.Fields, f.retryAfter, f.Next,
		}})
		if err == nil {
			fmt.Fprintf(a.Err, "%s\n", text)
			return
		}
	}
	fmt.Fprint(a.Err, f.text(a.Screen.Err))
}

// text is the form of a failure for people.
func (f *Failure) text(p Paint) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n", p.Red("error:"), Plain(f.Problem))
	if f.Reason != "" {
		fmt.Fprintf(&b, "  reason: %s", Plain(f.Reason))
		for _, name := range slices.Sorted(maps.Keys(f.Values)) {
			fmt.Fprintf(&b, " %s=%s", Plain(name), Plain(f.Values[name]))
		}
		b.WriteString("\n")
	}
	for _, field := range f.Fields {
		if strings.HasSuffix(f.Problem, field.Field+": "+field.Problem) {
			continue // the first line says it
		}
		fmt.Fprintf(&b, "  %s %s: %s\n", cmp.Or(f.Noun, "field"), Plain(field.Field), Plain(field.Problem))
	}
	if f.retryAfter != "" {
		fmt.Fprintf(&b, "  retry after: %s\n", f.retryAfter)
	}
	if f.Next != "" {
		fmt.Fprintf(&b, "%s %s\n", p.Bold("next:"), f.Next)
	}
	return b.String()
}

// FailureOf makes a failure of whatever a command returned.
func FailureOf(cmd *cobra.Command, err error) *Failure {
	var f *Failure
	switch {
	case errors.As(err, &f):
		return f
	case errors.Is(err, context.Canceled):
		return &Failure{Exit: ExitFailed, Problem: cmd.CommandPath() + ": interrupted", Cause: err}
	}
	return &Failure{Exit: ExitFailed, Problem: cmd.CommandPath() + ": " + err.Error(), Cause: err}
}

// AsFailure returns the failure in err, so that a command can set a better next step.
func AsFailure(err error) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f
	}
	return Fail("", "%w", err)
}

// HasCode reports whether the node answered with this code.
func (f *Failure) HasCode(c codes.Code) bool { return f.Code == CodeName(c) }

const (
	// maxQuotedArgument leaves grain names and ordinary paths intact.
	maxQuotedArgument = 400
	// MaxFailureLine leaves room for the longest message of a node.
	MaxFailureLine = 2000
	// maxFailureFields keeps a wrong file from being listed line by line.
	maxFailureFields = 20
)

// Shorten bounds and redacts the input that a failure repeats. Libraries quote arguments in full.
func (f *Failure) Shorten(args []string) {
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
	f.Problem = excerpt.Message(r.Replace(excerpt.Redact(f.Problem)), MaxFailureLine)
	f.Next = excerpt.Message(r.Replace(excerpt.Redact(f.Next)), MaxFailureLine)
	if more := len(f.Fields) - maxFailureFields; more > 1 {
		f.Fields = append(f.Fields[:maxFailureFields], FieldProblem{"…", fmt.Sprintf("%d more problems", more)})
	}
}
