package cli

import (
	"io"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"
)

var (
	// layoutCode matches a line end or one of the codes of [Paint].
	layoutCode = regexp.MustCompile(`\n|\x1b\[(?:0|1|1;31|32)m`)
	// partialCode matches the start of a code at the end of a write.
	partialCode = regexp.MustCompile(`\x1b(?:\[[\d;]{0,4})?$`)
)

// terminalWriter escapes control characters on their way to a terminal, so that no command can let users' text move
// the cursor, set the title or write to the clipboard. It passes line ends and, if styled, the codes of [Paint].
// Users' text may contain those too, so a style ends with its line.
type terminalWriter struct {
	to     io.Writer
	styled Paint

	mu      sync.Mutex
	pending string // an incomplete character or code
	open    bool   // a style is in effect
}

// GuardTerminals puts a terminalWriter before each terminal. Pipes and files get the exact bytes.
func (a *App) GuardTerminals() {
	if a.Screen.OutTerminal {
		a.Out = &terminalWriter{to: a.Out, styled: a.Screen.Out}
	}
	if a.Screen.ErrTerminal {
		a.Err = &terminalWriter{to: a.Err, styled: a.Screen.Err}
	}
}

// Unguarded returns the stream behind w, for code that moves the cursor. That code must use [Plain] on users' text.
func Unguarded(w io.Writer) io.Writer {
	if t, ok := w.(*terminalWriter); ok {
		return t.to
	}
	return w
}

func (t *terminalWriter) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := t.pending + string(p)
	end := completePrefix(text)
	text, t.pending = text[:end], text[end:]
	var b strings.Builder
	done := 0
	for _, code := range layoutCode.FindAllStringIndex(text, -1) {
		b.WriteString(Plain(text[done:code[0]]))
		b.WriteString(t.layout(text[code[0]:code[1]]))
		done = code[1]
	}
	b.WriteString(Plain(text[done:]))
	if _, err := io.WriteString(t.to, b.String()); err != nil {
		return 0, err
	}
	return len(p), nil
}

// layout returns what to write for a match of layoutCode.
func (t *terminalWriter) layout(code string) string {
	const reset = "\x1b[0m"
	switch {
	case code == "\n" && t.open:
		t.open = false
		return reset + code
	case code == "\n":
		return code
	case !bool(t.styled):
		return Plain(code)
	}
	t.open = code != reset
	return code
}

// completePrefix returns the length of text without a character or code that a buffered writer has cut in two.
func completePrefix(text string) int {
	for i := max(len(text)-len("\x1b[1;31"), 0); i < len(text); i++ {
		if rest := text[i:]; !utf8.FullRuneInString(rest) || rest[0] == '\x1b' && partialCode.FindString(rest) == rest {
			return i
		}
	}
	return len(text)
}
