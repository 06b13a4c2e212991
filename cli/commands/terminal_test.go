package commands

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/catalog"
)

func TestCommandsDoNotWriteEscapesToTerminals(t *testing.T) {
	for _, terminal := range []bool{true, false} {
		var out bytes.Buffer
		env := Environment{Out: &out, Err: &out, Catalog: catalog.Builtin(),
			Args: []string{"proto", "export", filepath.Join(t.TempDir(), "\x1b[2J")}}
		if code := runOn(t.Context(), cli.Screen{OutTerminal: terminal}, env); code != ExitDone ||
			strings.Contains(out.String(), "\x1b") == terminal {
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
