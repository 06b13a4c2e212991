package rule

import (
	"fmt"
	"regexp"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
)

// Fault is an error in an expression.
type Fault struct {
	// Line and Column count from 1.
	Line, Column int
	Message      string
	// Unknown is the name of the variable that does not exist, if that is the fault.
	Unknown string
}

func (f *Fault) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", f.Line, f.Column, f.Message)
}

func faultAt(l common.Location, message string) *Fault {
	return &Fault{Line: max(1, l.Line()), Column: max(0, l.Column()) + 1, Message: message}
}

// rewordings replace the messages of CEL that speak of its implementation.
var rewordings = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`^Syntax error: .*input '<EOF>'.*`), "the expression ends too early"},
	{regexp.MustCompile(`^Syntax error: \w+ input '=' .*|^Syntax error: token recognition error at: '=.*`),
		"unexpected '='; compare with =="},
	{regexp.MustCompile(`^Syntax error: \w+ input '(?i:(and|or))' .*`), "unexpected '$1'; write && for and, || for or"},
	{regexp.MustCompile(`^Syntax error: \w+ input ('.*') expecting .*`), "unexpected $1"},
	{regexp.MustCompile(`^max recursion depth exceeded`), "the expression has too many operators in a row; split it"},
	{regexp.MustCompile(`^found no matching overload for '_\?_:_' applied to '\(bool, (\w+), (\w+)\)'`),
		"the results of ?: have the types $1 and $2; convert one with int(), double() or string()"},
	{regexp.MustCompile(`^found no matching overload for '[_@]?(.+?)_?' applied to '(.*)'`),
		"cannot apply $1 to $2; convert a value with int(), double() or string()"},
	{regexp.MustCompile(`^undeclared reference to ('[^']*').*`), "unknown function $1"},
}

func firstFault(issues *cel.Issues) *Fault {
	return faultAt(issues.Errors()[0].Location, reword(issues.Errors()[0].Message))
}

func reword(message string) string {
	for _, r := range rewordings {
		message = r.pattern.ReplaceAllString(message, r.text)
	}
	return message
}
