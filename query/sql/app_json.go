package sql

import (
	"bytes"
	"strconv"
	"unicode"
	"unicode/utf16"
)

// maxEventDepth is below the limits of SQLite's JSON functions and of common readers, such as jq and Python.
const maxEventDepth = 200

// readableJSON returns a stored event in a form that every JSON reader accepts. An array or object below maxEventDepth
// becomes a string with its text, and a lone surrogate becomes U+FFFD, as it does in a field.
func readableJSON(event []byte) []byte {
	brackets := bytes.Count(event, []byte("[")) + bytes.Count(event, []byte("{"))
	if brackets <= maxEventDepth && !bytes.Contains(event, []byte(`\u`)) {
		return event
	}
	out := make([]byte, 0, len(event))
	depth, deepStart, inString := 0, 0, false
	for i := 0; i < len(event); {
		token := event[i : i+1]
		size := 1
		switch c := event[i]; {
		case c == '\\':
			token, size = readEscape(event[i:])
		case c == '"':
			inString = !inString
		case inString:
		case c == '[' || c == '{':
			depth++
			if depth == maxEventDepth+1 {
				deepStart = i
			}
		case c == ']' || c == '}':
			depth--
			if depth == maxEventDepth {
				token = appendString(nil, string(event[deepStart:i+1]))
			}
		}
		if depth <= maxEventDepth {
			out = append(out, token...)
		}
		i += size
	}
	return out
}

// readEscape returns what to write for the escape sequence that starts a text, and how many bytes that replaces.
func readEscape(text []byte) (_ []byte, size int) {
	const unit = len(`\ud800`)
	first := codeUnit(text)
	switch {
	case !utf16.IsSurrogate(first):
		size = min(2, len(text))
		return text[:size], size
	case utf16.DecodeRune(first, codeUnit(text[unit:])) == unicode.ReplacementChar:
		return []byte(`\ufffd`), unit
	}
	return text[:2*unit], 2 * unit
}

// codeUnit returns the value of the \uXXXX that starts a text, or 0.
func codeUnit(text []byte) rune {
	digits, ok := bytes.CutPrefix(text, []byte(`\u`))
	if !ok || len(digits) < 4 {
		return 0
	}
	n, _ := strconv.ParseUint(string(digits[:4]), 16, 16) // 0 if it is no number
	return rune(n)
}
