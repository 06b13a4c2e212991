//go:build compat

package compat

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/granary-dev/granary/internal/version"
)

type release struct {
	version string // as in its VERSION file
	commit  string // "." is the working tree
	ldflags string // for testdata/main.go
}

var (
	previous = &release{version: "0.9.0-dev", commit: "7b8da649"}
	current  = &release{version: version.Number(), commit: ".", ldflags: "-X main.upgraded=true"}
)

// root is the absolute path of the working tree.
var root string

func TestMain(m *testing.M) {
	var err error
	if root, err = filepath.Abs("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

// binary has a fixed path, so that Go links it again only after a change.
func (r *release) binary() string {
	return filepath.Join(root, "build", "compat", "granary-"+r.version)
}

func (r *release) build() error {
	_, err := output("", filepath.Join(root, "scripts/build-release.sh"),
		r.commit, "testdata/main.go", r.binary(), r.ldflags)
	return err
}

var buildBinaries = sync.OnceValue(func() error {
	return errors.Join(os.MkdirAll(filepath.Dir(current.binary()), 0o700), previous.build(), current.build())
})

// extractPrevious returns a directory with the sources of the previous release.
func extractPrevious(t *testing.T) string {
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	if _, err := output(root, "git", "archive", "-o", archive, previous.commit); err != nil {
		t.Fatalf("cannot read the previous release; in a shallow clone, run `git fetch --unshallow`: %v", err)
	}
	run(t, dir, "tar", "-xf", archive)
	return dir
}

// output runs a command in dir and returns its standard output.
func output(dir, name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	out, err := output(dir, name, args...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testdata(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	return string(data)
}
