package sql

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// quotedOrSpace matches quoted text, a comment, or a space that is not ASCII.
var quotedOrSpace = regexp.MustCompile(
	`(?s)'[^']*'?|"[^"]*"?|\x60[^\x60]*\x60?|\[[^]]*]?|--[^\r\n]*\r?|/\*.*?(?:\*/|$)|[^\PZ ]|\x{200b}`)

// plainSpaces repairs the white space of pasted statements. SQLite takes a no-break space for a letter, and continues
// a comment after a carriage return. Either can hide a clause without an error. The lexer agrees with
// SQLite on both, so it cannot find them.
func plainSpaces(text string) string {
	return quotedOrSpace.ReplaceAllStringFunc(text, func(token string) string {
		switch {
		case token[0] >= utf8.RuneSelf:
			return " "
		case strings.HasPrefix(token, "--"):
			return token + "\n"
		}
		return token
	})
}
