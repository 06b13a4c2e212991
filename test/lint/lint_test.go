// Package lint checks the repository as a whole: that CI runs every test, and that internal functions are used. It
// parses the source and compiles none of it.
package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"
)

const (
	root   = "../.."
	module = "github.com/granary-dev/granary"
)

// sourceFile is a Go file with its path from the root.
type sourceFile struct {
	*ast.File
	path string
}

func (f sourceFile) dir() string  { return path.Dir(f.path) }
func (f sourceFile) isTest() bool { return strings.HasSuffix(f.path, "_test.go") }

func parse(t *testing.T, name, text string) sourceFile {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return sourceFile{parsed, name}
}

// parseFiles returns the Go files that match git pathspecs, in all modules and with any build tags.
func parseFiles(t *testing.T, pathspecs ...string) (files []sourceFile) {
	t.Helper()
	for _, name := range listFiles(t, append(pathspecs, ":!*/testdata/*")...) {
		files = append(files, parse(t, name, read(t, name)))
	}
	return files
}

func listFiles(t *testing.T, pathspecs ...string) (names []string) {
	t.Helper()
	args := append([]string{"ls-files", "--cached", "--others", "--exclude-standard", "--"}, pathspecs...)
	for _, name := range strings.Fields(output(t, "git", args...)) {
		_, err := os.Stat(path.Join(root, name))
		if err == nil { // git also lists a file whose deletion is not staged
			names = append(names, name)
		}
	}
	return names
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// output runs a program in the root, without the options of a make that runs this test.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = root, t.Output()
	cmd.Env = append(cmd.Environ(), "MAKEFLAGS=", "PKG=./...", "ONLY=")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

func within(dir, parent string) bool {
	return parent == "." || dir == parent || strings.HasPrefix(dir, parent+"/")
}
