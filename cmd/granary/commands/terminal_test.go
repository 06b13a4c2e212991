package commands

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/catalog"
)

func TestTerminalWriter(t *testing.T) {
	p := paint(true)
	styled := p.red("é") + p.bold("漢\t") + p.green("😀") + "\n"
	text := styled + "\x1b]0;title\a\x1b[2J\r\u009b\x9b\u202e\x1b[8m\n"
	want := styled + `\u001b]0;title\u0007\u001b[2J\u000d\u009b` + "\ufffd" + `\u202e\u001b[8m` + "\n"
	for size := 1; size <= len(text); size++ {
		var out bytes.Buffer
		w := &terminalWriter{to: &out, styled: p}
		for part := range slices.Chunk([]byte(text), size) {
			if n, err := w.Write(part); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if out.String() != want {
			t.Fatalf("in parts of %d bytes: got %q, want %q", size, &out, want)
		}
	}
}

func TestUsersStylesEndWithTheirLine(t *testing.T) {
	for styled, want := range map[paint]string{true: "\x1b[32ma\x1b[0m\nb\n", false: `\u001b[32ma` + "\nb\n"} {
		var out bytes.Buffer
		w := &terminalWriter{to: &out, styled: styled}
		if _, err := w.Write([]byte("\x1b[32ma\nb\n")); err != nil || out.String() != want {
			t.Errorf("styled %v: got %q, %v", styled, &out, err)
		}
	}
}

// A terminal may report a width of 0, as under docker run -t.
func TestConsumeEscapesOnlyForTerminals(t *testing.T) {
	const text = "\x1b[1;31mred\x1b]0;title\a\n"
	for terminal, want := range map[bool]string{true: `\u001b[1;31mred\u001b]0;title\u0007\u000a`, false: text} {
		a := &app{screen: screen{outTerminal: terminal}}
		if got, err := a.messageLine(messageView{Text: new(text)}); got != want || err != nil {
			t.Errorf("terminal %v: got %q, %v", terminal, got, err)
		}
	}
}

func TestCommandsDoNotWriteEscapesToTerminals(t *testing.T) {
	for _, terminal := range []bool{true, false} {
		var out bytes.Buffer
		a := &app{screen: screen{outTerminal: terminal}, Environment: Environment{Out: &out, Err: &out,
			Catalog: catalog.Builtin(),
			Args:    []string{"proto", "export", filepath.Join(t.TempDir(), "\x1b[2J")}}}
		if code := a.run(t.Context()); code != ExitDone || strings.Contains(out.String(), "\x1b") == terminal {
			t.Errorf("terminal %v: exit %d, %q", terminal, code, &out)
		}
	}
}

func TestPathFlagsExpandTheHomeDirectory(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(t.TempDir())
	s := &session{t: t, target: startFake(t).address, dir: t.TempDir()}
	s.expect("export types --to=~/a.parquet", "", "wrote 3 rows")
	if _, err := os.Stat(filepath.Join(home, "a.parquet")); err != nil {
		t.Error(err)
	}
}
