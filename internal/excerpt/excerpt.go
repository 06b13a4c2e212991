// Package excerpt shortens and redacts input that is quoted in an error message.
package excerpt

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxBytes is enough to recognize a value.
const maxBytes = 64

// Of returns the start of s as valid UTF-8, with an ellipsis if s is longer.
func Of(s string) string {
	if len(s) > maxBytes {
		s = s[:runeStart(s, maxBytes)] + "…"
	}
	return strings.ToValidUTF8(s, "?")
}

// Message shortens a message to about n bytes by removing its middle. It is for errors that may already quote input in
// full, as those of libraries do: the cause is before or after the quotation.
func Message(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return s[:runeStart(s, n/2)] + "…" + s[runeStart(s, len(s)-n/2):]
}

// List joins at most n items with commas, and counts the others, as in "a, b and 3 more".
func List(items []string, n int) string {
	if len(items) <= n {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:n], ", "), len(items)-n)
}

func runeStart(s string, i int) int {
	for least := max(i-utf8.UTFMax, 0); i > least && !utf8.RuneStart(s[i]); {
		i--
	}
	return i
}
