package sql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"golang.org/x/term"

	"github.com/granary-dev/granary/cli"
)

// lineEditor reads lines from a terminal. It echoes to standard error, so that results can be redirected.
type lineEditor struct {
	io.Writer
	in       io.Reader
	terminal *term.Terminal
	history  *lineHistory
	// interrupted is set if Ctrl-C ended the last line.
	interrupted bool
}

func newLineEditor(a *cli.App, historyFile string) *lineEditor {
	e := &lineEditor{Writer: cli.Unguarded(a.Err), in: a.In, history: loadHistory(a, historyFile)}
	e.terminal = term.NewTerminal(e, "")
	e.terminal.History = e.history
	e.terminal.AutoCompleteCallback = func(line string, at int, key rune) (string, int, bool) {
		return line[:at] + " " + line[at:], at + 1, key == '\t' // dropping a tab would join two words
	}
	return e
}

// Read turns Ctrl-C into Enter, because [term.Terminal] treats it like Ctrl-D. It returns one byte at a time, so that
// interrupted describes the key that ended the line.
func (e *lineEditor) Read(p []byte) (int, error) {
	const ctrlC = 3
	n, err := io.ReadAtLeast(e.in, p[:min(1, len(p))], 1)
	if e.interrupted = n == 1 && p[0] == ctrlC; e.interrupted {
		p[0] = '\r'
	}
	return n, err
}

// readLine keeps the terminal in raw mode only while it reads, so that Ctrl-C is a signal at other times.
func (e *lineEditor) readLine(ctx context.Context, prompt string) (string, error) {
	if f, ok := e.in.(*os.File); ok {
		fd := int(f.Fd())
		state, err := term.MakeRaw(fd)
		if err != nil {
			return "", err
		}
		e.terminal.SetBracketedPasteMode(true)
		defer func() {
			e.terminal.SetBracketedPasteMode(false)
			_ = term.Restore(fd, state) // fails only if the terminal is gone
		}()
		if width, height, _ := term.GetSize(fd); width > 0 {
			_ = e.terminal.SetSize(width, height) // an empty line needs no repainting, so this writes nothing
		}
	}
	e.terminal.SetPrompt(prompt)
	line, err := readUntilDone(ctx, e.terminal.ReadLine)
	if errors.Is(err, term.ErrPasteIndicator) {
		err = nil
	}
	return line, err
}

// lineHistory is a [term.History] that is appended to a file, which several prompts may share.
type lineHistory struct {
	path     string
	entries  []string
	warnings io.Writer
}

func loadHistory(a *cli.App, path string) *lineHistory {
	if name, inHome := strings.CutPrefix(path, "~/"); inHome {
		if path = a.Getenv("HOME"); path != "" {
			path = filepath.Join(path, name)
		}
	}
	text, _ := os.ReadFile(path) // remember reports an unusable file
	return &lineHistory{path, strings.FieldsFunc(string(text), unicode.IsControl), a.Err}
}

// Add ignores the lines that the terminal reports, because an entry may span several.
func (h *lineHistory) Add(string)      {}
func (h *lineHistory) Len() int        { return len(h.entries) }
func (h *lineHistory) At(i int) string { return h.entries[len(h.entries)-1-i] }

// remember adds an entry, unless it repeats the last one or cannot be edited on one line.
func (h *lineHistory) remember(entry string) {
	if h.Len() > 0 && h.At(0) == entry || strings.ContainsFunc(entry, unicode.IsControl) {
		return
	}
	if h.entries = append(h.entries, entry); h.path == "" {
		return
	}
	f, err := os.OpenFile(h.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		_, err = fmt.Fprintln(f, entry)
		f.Close()
	}
	if err != nil {
		fmt.Fprintf(h.warnings, "warning: the history is not saved: %v\n", err)
		h.path = ""
	}
}
