package rule

import (
	"fmt"
	"regexp"
	"unicode/utf8"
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

// tokens returns none for a condition that [Language.Compile] refuses for its length.
func tokens(condition string) []string {
	if utf8.RuneCountInString(condition) > maxLength {
		return nil
	}
	return tokenPattern.FindAllString(condition, -1)
}

// CheckTotal refuses conditions that together would take too long to compile. Like [CheckNesting], it is not part of
// [Language.Compile].
func CheckTotal(conditions []string) error {
	total := 0
	for _, condition := range conditions {
		if total += CountTokens(condition); total > maxTokens {
			return fmt.Errorf("the rules have more than %d names, values and symbols in all; "+
				"remove rules, or move keys to the block and allow lists", maxTokens)
		}
	}
	return nil
}

// CheckNesting refuses a condition that would take seconds to compile. It is not part of [Language.Compile],
// because the conditions of journaled policies must keep their results.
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

// CountTokens returns the number of names, values and symbols in an expression.
func CountTokens(source string) int { return len(tokens(source)) }
