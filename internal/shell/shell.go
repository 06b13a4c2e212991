// Package shell writes the arguments of commands that a message suggests.
package shell

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

var plainWord = regexp.MustCompile(`^[\w./:@%+,-]+$`)

// Quote returns text as one word of a POSIX shell, in printable characters. A terminal would escape the others, or lose
// them in a copy, so printf makes them.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	body := strings.TrimRight(text, "\n") // a command substitution drops final line breaks
	return `"$(printf '` + printfFormat(body) + `')"` + strings.Repeat(`$'\n'`, len(text)-len(body))
}

func printfFormat(text string) string {
	var format strings.Builder
	for i, b := range []byte(text) {
		if b < ' ' || b > '~' || strings.IndexByte(`'\%!`, b) >= 0 || i == 0 && b == '-' {
			fmt.Fprintf(&format, `\%03o`, b)
		} else {
			format.WriteByte(b)
		}
	}
	return format.String()
}
