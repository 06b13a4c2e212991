package document

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// JSON returns the text of a value.
func JSON(n *pb.Node) string {
	if len(n.Children) == 0 {
		return n.Json
	}
	var text strings.Builder
	write(&text, n)
	return text.String()
}

func write(text *strings.Builder, n *pb.Node) {
	if len(n.Children) == 0 {
		text.WriteString(n.Json)
		return
	}
	text.WriteByte(n.Json[0])
	for i, child := range n.Children {
		if i > 0 {
			text.WriteByte(',')
		}
		if n.Json == Object {
			writeQuoted(text, child.Name)
			text.WriteByte(':')
		}
		write(text, child)
	}
	text.WriteByte(n.Json[1])
}

// Quote returns UTF-8 text as a JSON string. Unlike that of encoding/json, its output cannot change between releases.
func Quote(s string) string {
	var text strings.Builder
	text.Grow(len(s) + len(`""`))
	writeQuoted(&text, s)
	return text.String()
}

func writeQuoted(text *strings.Builder, s string) {
	text.WriteByte('"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"', c == '\\':
			text.WriteByte('\\')
			text.WriteByte(c)
		case c == '\n':
			text.WriteString(`\n`)
		case c < ' ':
			fmt.Fprintf(text, `\u%04x`, c)
		default:
			text.WriteByte(c)
		}
	}
	text.WriteByte('"')
}

// IsFloat reports whether the text of a number is not that of an integer.
func IsFloat(number string) bool { return strings.ContainsAny(number, ".eE") }

// FormatFloat returns a finite number in a form that is read back as a float.
func FormatFloat(f float64) string {
	if size := math.Abs(f); size >= 1e21 || size < 1e-6 && size != 0 {
		return strconv.FormatFloat(f, 'e', -1, 64)
	}
	text := strconv.FormatFloat(f, 'f', -1, 64)
	if !IsFloat(text) {
		text += ".0"
	}
	return text
}
