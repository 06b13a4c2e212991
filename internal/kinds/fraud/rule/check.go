package rule

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
)

const (
	maxNesting = 32
	// maxTokens bounds a policy. The slowest tokens take 0.1 ms to compile, and one turn compiles all rules.
	maxTokens = 30_000
)

// tokenPattern matches a comment, a string, a word, or another character except a comma. An unclosed string takes the
// rest of the text, so that the search for its end is not repeated at every later quote.
var tokenPattern = regexp.MustCompile(`(?s)//[^\n]*` +
	`|[bB]?[rR][bB]?(?:""".*?"""|'''.*?'''|"[^"]*"|'[^']*')` +
	`|"""(?:\\.|[^\\])*?"""|'''(?:\\.|[^\\])*?'''|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|["'].*|\w+|[^\s,]`)

// tokens returns none for a condition that [Compile] refuses for its length.
func tokens(condition string) []string {
	if utf8.RuneCountInString(condition) > maxLength {
		return nil
	}
	return tokenPattern.FindAllString(condition, -1)
}

// CheckTotal refuses conditions that together would take too long to compile. Like [CheckNesting], it is not part of
// [Compile].
func CheckTotal(conditions []string) error {
	total := 0
	for _, condition := range conditions {
		if total += len(tokens(condition)); total > maxTokens {
			return fmt.Errorf("the rules have more than %d names, values and symbols in all; "+
				"remove rules, or move keys to the block and allow lists", maxTokens)
		}
	}
	return nil
}

// CheckNesting refuses a condition that would take seconds to compile. It is not part of [Compile], because the
// conditions of journaled policies must keep their results.
func CheckNesting(condition string) error {
	depth := 0
	for _, token := range tokens(condition) {
		switch token {
		case "(", "[", "{":
			if depth++; depth > maxNesting {
				return fmt.Errorf("brackets are nested more than %d deep; split the condition into several rules", maxNesting)
			}
		case ")", "]", "}":
			depth = max(depth-1, 0)
		}
	}
	return nil
}

var (
	currencyCode = regexp.MustCompile(`^([A-Z]{3})?$`)
	currencyPart = regexp.MustCompile(`^[A-Z]{0,3}$`)
)

// Warnings describes the comparisons of a valid condition with values that a variable never has.
func Warnings(condition string) (warnings []string) {
	env, err := environment()
	if err != nil {
		return nil
	}
	parsed, issues := env.Parse(condition)
	if issues.Err() != nil {
		return nil
	}
	check := func(variable, value ast.Expr, currency *regexp.Regexp) {
		text, ok := value.AsLiteral().(types.String)
		switch name := variable.AsIdent(); {
		case !ok:
		case name == "currency" && !currency.MatchString(string(text)):
			warnings = append(warnings, fmt.Sprintf("%.64q never matches currency, which is a three-letter code "+
				"in capitals, such as \"EUR\"", text))
		case (name == "account" || name == "merchant") && strings.HasPrefix(string(text), name+"/"):
			warnings = append(warnings, fmt.Sprintf("%s is a key without the kind; remove %q from %.64q",
				name, name+"/", text))
		}
	}
	ast.PreOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		call := e.AsCall()
		switch args := call.Args(); call.FunctionName() {
		case operators.Equals, operators.NotEquals:
			check(args[0], args[1], currencyCode)
			check(args[1], args[0], currencyCode)
		case operators.In:
			for _, element := range args[1].AsList().Elements() {
				check(args[0], element, currencyCode)
			}
		case overloads.StartsWith, overloads.EndsWith, overloads.Contains:
			if call.IsMemberFunction() && len(args) == 1 {
				check(call.Target(), args[0], currencyPart)
			}
		}
	}))
	return warnings
}
